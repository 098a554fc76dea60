/**
 * A framework as the master sees it: Mesos' subscription, suppression and failover.
 *
 * Only a subscribed framework that is not suppressed receives offers. A disconnected framework
 * keeps its tasks until its failover timeout expires. So does a framework that a new leader has
 * recovered and that has not yet resubscribed.
 */
import { assign, setup } from 'xstate';

export const frameworkMachine = setup({
  types: {
    context: {} as { failoverTimeoutMs: number },
    input: {} as { failoverTimeoutMs: number },
    events: {} as
      | { type: 'SUBSCRIBE_RECEIVED'; failoverTimeoutMs: number }
      /** A new leader has recovered the framework from its znode. */
      | { type: 'RECOVERED' }
      | { type: 'SUBSCRIBED' }
      /** The framework has called UPDATE_FRAMEWORK. */
      | { type: 'UPDATED'; failoverTimeoutMs: number }
      | { type: 'SUPPRESSED' }
      | { type: 'REVIVED' }
      | { type: 'DISCONNECTED' }
      | { type: 'TORN_DOWN' },
  },
  actions: {
    setFailoverTimeout: assign(({ context, event }) => ({
      failoverTimeoutMs:
        'failoverTimeoutMs' in event ? event.failoverTimeoutMs : context.failoverTimeoutMs,
    })),
    activateFramework: () => undefined,
    deactivateFramework: () => undefined,
    suppressOffers: () => undefined,
    reviveOffers: () => undefined,
    /** Writes the framework's znode. */
    recordFramework: () => undefined,
    /** Kills the framework's tasks. Its id can never subscribe again. */
    forgetFramework: () => undefined,
  },
  delays: {
    failoverTimeout: ({ context }) => context.failoverTimeoutMs,
    reregisterTimeout: 30_000,
  },
}).createMachine({
  id: 'framework',
  // A visualizer passes no input.
  context: ({ input = { failoverTimeoutMs: 60_000 } }) => ({
    failoverTimeoutMs: input.failoverTimeoutMs,
  }),
  initial: 'registering',
  on: { TORN_DOWN: '.tornDown' },
  states: {
    registering: {
      on: {
        SUBSCRIBE_RECEIVED: { target: 'subscribing', actions: 'setFailoverTimeout' },
        RECOVERED: 'awaited',
      },
    },
    /** The framework's znode is being committed. */
    subscribing: {
      entry: 'recordFramework',
      on: {
        SUBSCRIBED: 'subscribed',
        // Another SUBSCRIBE has arrived before the commit. We enter again, so that its info is
        // written.
        SUBSCRIBE_RECEIVED: {
          target: 'subscribing',
          reenter: true,
          actions: 'setFailoverTimeout',
        },
        DISCONNECTED: 'disconnected',
      },
    },
    subscribed: {
      entry: 'activateFramework',
      exit: 'deactivateFramework',
      initial: 'active',
      on: {
        UPDATED: { actions: ['setFailoverTimeout', 'recordFramework'] },
        DISCONNECTED: 'disconnected',
        SUBSCRIBE_RECEIVED: { target: 'failingOver', actions: 'setFailoverTimeout' },
      },
      states: {
        active: { on: { SUPPRESSED: 'suppressed' } },
        suppressed: {
          entry: 'suppressOffers',
          exit: 'reviveOffers',
          on: { REVIVED: 'active' },
        },
      },
    },
    /**
     * A new leader has recovered the framework, which needs some time to find that leader. Its
     * failover timeout may be 0, and would kill its tasks at once. So that timeout starts only
     * after `reregisterTimeout`.
     */
    awaited: {
      on: { SUBSCRIBE_RECEIVED: { target: 'failingOver', actions: 'setFailoverTimeout' } },
      after: { reregisterTimeout: 'disconnected' },
    },
    disconnected: {
      on: { SUBSCRIBE_RECEIVED: { target: 'failingOver', actions: 'setFailoverTimeout' } },
      after: { failoverTimeout: 'tornDown' },
    },
    /**
     * An instance subscribes with an existing id. The previous instance, if any, receives a
     * failover error.
     */
    failingOver: {
      entry: 'recordFramework',
      on: {
        SUBSCRIBED: 'subscribed',
        SUBSCRIBE_RECEIVED: {
          target: 'failingOver',
          reenter: true,
          actions: 'setFailoverTimeout',
        },
        DISCONNECTED: 'disconnected',
      },
    },
    tornDown: { type: 'final', entry: 'forgetFramework' },
  },
});
