/**
 * A host's membership in the cluster, as one supervisor sees it. The host registry (a znode)
 * supplies the membership events, and the leading master's list of agents supplies the reachability
 * events.
 */
import { setup } from 'xstate';

export type HostEvent =
  | { readonly type: 'REGISTERED' }
  | { readonly type: 'AGENT_REACHABLE' }
  | { readonly type: 'AGENTS_UNREACHABLE' }
  | { readonly type: 'LEAVE_REQUESTED' }
  | { readonly type: 'REMOVED' };

export const hostMachine = setup({
  types: { events: {} as HostEvent },
  actions: { announceLeaving: () => undefined, announceLeft: () => undefined },
}).createMachine({
  id: 'host',
  initial: 'standalone',
  states: {
    /**
     * The host is not in a registry, which is the case in a single-host cluster until its first
     * invitation.
     */
    standalone: { on: { REGISTERED: 'joined', REMOVED: 'left' } },
    joined: {
      initial: 'up',
      states: {
        up: { on: { AGENTS_UNREACHABLE: 'away', AGENT_REACHABLE: {} } },
        away: { on: { AGENT_REACHABLE: 'up', AGENTS_UNREACHABLE: {} } },
      },
      on: { REGISTERED: {}, LEAVE_REQUESTED: 'leaving', REMOVED: 'left' },
    },
    /**
     * The host is being decommissioned: its agents are drained, then its coords leave the quorum.
     */
    leaving: {
      entry: 'announceLeaving',
      on: {
        REGISTERED: {},
        AGENT_REACHABLE: {},
        AGENTS_UNREACHABLE: {},
        LEAVE_REQUESTED: {},
        REMOVED: 'left',
      },
    },
    /** The host's key is revoked. To return, it needs a new join token. */
    left: { type: 'final', entry: 'announceLeft' },
  },
});
