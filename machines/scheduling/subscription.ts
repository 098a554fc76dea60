/**
 * A subscription as the framework sees it. The framework resubscribes whenever the leading master
 * changes, the connection breaks or an event is lost, until it is closed or torn down.
 *
 * Calls, events and heartbeats do not pass through the chart; only their loss does.
 */
import { setup } from 'xstate';

export type SubscriptionEvent =
  | { readonly type: 'OPENED' }
  | { readonly type: 'CONNECTED' }
  | { readonly type: 'DISCONNECTED' }
  /** The master has replied, and the SUBSCRIBED event has arrived. */
  | { readonly type: 'SUBSCRIBED' }
  /** A temporary failure: there is no leader, or it is overloaded. */
  | { readonly type: 'DEFERRED' }
  /** A permanent failure: the request is invalid. */
  | { readonly type: 'REJECTED' }
  /** An event or a reply is missing, or the master no longer knows the subscription. */
  | { readonly type: 'LOST' }
  /**
   * The master has ended the subscription, possibly before it began, because another instance of
   * the framework has replaced it.
   */
  | { readonly type: 'DISMISSED' }
  | { readonly type: 'TORN_DOWN' }
  | { readonly type: 'CLOSED' };

export const subscriptionMachine = setup({
  types: { events: {} as SubscriptionEvent },
  actions: {
    sendSubscribe: () => undefined,
    forgetSubscribe: () => undefined,
    beginSubscription: () => undefined,
    /** Fails the calls that still await a reply. */
    endSubscription: () => undefined,
    release: () => undefined,
  },
  delays: { answerTimeout: 5000, backoff: 200 },
}).createMachine({
  id: 'subscription',
  initial: 'idle',
  on: { CLOSED: '.closed', TORN_DOWN: '.tornDown' },
  states: {
    idle: { on: { OPENED: 'disconnected' } },
    disconnected: { on: { CONNECTED: 'subscribing' } },
    subscribing: {
      entry: 'sendSubscribe',
      exit: 'forgetSubscribe',
      after: { answerTimeout: 'waiting' },
      on: {
        SUBSCRIBED: 'subscribed',
        DEFERRED: 'waiting',
        LOST: 'waiting',
        REJECTED: 'rejected',
        DISMISSED: 'dismissed',
        DISCONNECTED: 'disconnected',
      },
    },
    waiting: {
      after: { backoff: 'subscribing' },
      on: { DISCONNECTED: 'disconnected' },
    },
    subscribed: {
      entry: 'beginSubscription',
      exit: 'endSubscription',
      on: { LOST: 'waiting', DISMISSED: 'dismissed', DISCONNECTED: 'disconnected' },
    },
    rejected: { type: 'final', entry: 'release' },
    dismissed: { type: 'final', entry: 'release' },
    tornDown: { type: 'final', entry: 'release' },
    closed: { type: 'final', entry: 'release' },
  },
});
