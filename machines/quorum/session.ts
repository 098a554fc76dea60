/**
 * A client's session with the quorum, as the client sees it. The states correspond to ZooKeeper's CONNECTING, CONNECTED
 * and CLOSED, and to Curator's SUSPENDED and LOST.
 *
 * There is no timeout from `suspended` to `expired`: only the quorum can declare a session expired. Requests, replies
 * and pings do not pass through the chart.
 */
import { assign, setup } from 'xstate';

export type SessionState = 'connecting' | 'connected' | 'suspended' | 'expired' | 'closed';

export interface SessionContext {
  /**
   * Progress of a graceful close, which is independent of the connection state. `draining`: new requests are rejected
   * while pending writes complete. `sent`: the quorum has been asked to close the session.
   */
  readonly closing: 'no' | 'draining' | 'sent';
}

export type SessionChartEvent =
  'ATTACHED' | 'OWNER_LOST' | 'EXPIRED' | 'REOPENED' | 'CLOSE_REQUESTED' | 'CLOSE_SENT' | 'CLOSED';

/** The actions that the client implements. */
export const sessionEffects = ['notifyListeners', 'detachQueues', 'startClosing'] as const;
export type SessionEffect = (typeof sessionEffects)[number];

export const initialSession = { value: 'connecting', context: { closing: 'no' } } as const;

const requestClose = { guard: 'isNotClosing', actions: ['markDraining', 'startClosing'] } as const;

export const sessionMachine = setup({
  types: { context: {} as SessionContext, events: {} as { readonly type: SessionChartEvent } },
  actions: {
    notifyListeners: () => undefined,
    /** Ignores any further replies from the previous owner. */
    detachQueues: () => undefined,
    startClosing: () => undefined,
    markDraining: assign({ closing: 'draining' }),
    markCloseSent: assign({ closing: 'sent' }),
  },
  guards: {
    isNotClosing: ({ context }) => context.closing === 'no',
    isClosing: ({ context }) => context.closing !== 'no',
    /** Once the close is sent, the owner is expected to drop the session. */
    isCloseUnsent: ({ context }) => context.closing !== 'sent',
  },
}).createMachine({
  id: 'session',
  context: initialSession.context,
  initial: initialSession.value,
  on: {
    CLOSED: { guard: 'isClosing', target: '.closed' },
  },
  states: {
    connecting: {
      entry: 'notifyListeners',
      on: { ATTACHED: 'connected', CLOSE_REQUESTED: requestClose },
    },
    connected: {
      entry: 'notifyListeners',
      on: {
        OWNER_LOST: { guard: 'isCloseUnsent', target: 'suspended', actions: 'detachQueues' },
        CLOSE_REQUESTED: requestClose,
        CLOSE_SENT: { guard: 'isClosing', actions: 'markCloseSent' },
      },
    },
    suspended: {
      entry: 'notifyListeners',
      on: {
        ATTACHED: 'connected',
        EXPIRED: 'expired',
        CLOSE_REQUESTED: requestClose,
        CLOSE_SENT: { guard: 'isClosing', actions: 'markCloseSent' },
      },
    },
    expired: {
      entry: 'notifyListeners',
      on: { REOPENED: 'connecting', CLOSE_REQUESTED: requestClose },
    },
    closed: { type: 'final', entry: 'notifyListeners' },
  },
});
