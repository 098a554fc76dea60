/**
 * A host from its join until it leaves, as the leading master sees it. The host registry supplies
 * the membership events, and the host's agents the others.
 */
import { setup } from 'xstate';

export type HostEvent =
  | { readonly type: 'AGENTS_READY' }
  | { readonly type: 'AGENT_AWAITED' }
  | { readonly type: 'AGENT_FAULTY' }
  | { readonly type: 'AGENTS_SILENT' }
  | { readonly type: 'AGENTS_DRAINED' }
  | { readonly type: 'LEAVE_REQUESTED' }
  | { readonly type: 'LEAVE_CANCELLED' }
  | { readonly type: 'REMOVED' };

export const hostMachine = setup({ types: { events: {} as HostEvent } }).createMachine({
  id: 'host',
  initial: 'joined',
  states: {
    joined: {
      initial: 'awaited',
      states: {
        /** An agent still has time to register, after a join, a restart or a change of leader. */
        awaited: {},
        up: {},
        /** The host answers, but cannot launch everything. This degrades the cluster. */
        unhealthy: {},
        /** Tasks that need the host wait for it. This degrades the cluster. */
        down: {},
        /** An operator has taken the host out of service, so it may be off or faulty. */
        drained: {},
      },
      on: {
        AGENT_AWAITED: '.awaited',
        AGENTS_READY: '.up',
        AGENT_FAULTY: '.unhealthy',
        AGENTS_SILENT: '.down',
        AGENTS_DRAINED: '.drained',
        LEAVE_REQUESTED: 'leaving',
        REMOVED: 'left',
      },
    },
    /** The host works on while it has volumes. Then it is drained, and the supervisors remove it. */
    leaving: { on: { LEAVE_CANCELLED: 'joined', REMOVED: 'left' } },
    /** The host's key is revoked. To return, it needs a new join token. */
    left: { type: 'final' },
  },
});
