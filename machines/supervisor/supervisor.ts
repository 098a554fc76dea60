/**
 * The start and the stop of a host's supervisor. The chart decides what a signal, an error, a
 * child's exit or the host's removal means at each moment, and what then happens to running tasks.
 *
 * A *handover* is the start in an upgrade: the previous supervisor has replaced itself with this
 * one, and its children and their tasks still run.
 */
import { assign, setup } from 'xstate';

export interface SupervisorInput {
  readonly isHandover: boolean;
  /** Whether this host has joined a cluster that another host started. */
  readonly isJoined: boolean;
}

export interface SupervisorContext extends SupervisorInput {
  /** What the stop does with running tasks. The first reason to stop decides. */
  readonly tasks: 'keepTasks' | 'requeueTasks';
}

/** Each `error` is reported only if its event ends the supervisor as a failure. */
export type SupervisorEvent =
  | { readonly type: 'PREPARED' }
  | { readonly type: 'CONNECTED' }
  | { readonly type: 'HANDOVER_RESUMED' }
  | { readonly type: 'CHILDREN_READY' }
  | { readonly type: 'NO_OTHER_CLUSTER_FOUND' }
  | { readonly type: 'ANNOUNCED' }
  | {
      readonly type: 'CHILD_EXITED';
      /** A restart would fail in the same way. */
      readonly isFatal: boolean;
      /** The child has found its own identity running elsewhere: one of the two disks is a copy. */
      readonly isDuplicate: boolean;
      readonly error: Error;
    }
  | { readonly type: 'HOST_REMOVED'; readonly error: Error }
  | { readonly type: 'FAILED'; readonly error: Error }
  | { readonly type: 'STOP_REQUESTED'; readonly tasks: SupervisorContext['tasks'] }
  | { readonly type: 'STOPPED' };

const fail = {
  target: '#supervisor.stopping',
  actions: ['keepTasksOfHandover', 'reportFailure', 'returnToPreviousRelease'],
} as const;

export const supervisorMachine = setup({
  types: {
    context: {} as SupervisorContext,
    events: {} as SupervisorEvent,
    input: {} as SupervisorInput | undefined,
  },
  actions: {
    abortSignal: () => undefined,
    reportFailure: () => undefined,
    /** Does nothing unless this release is on trial, that is, has yet to replace all children. */
    returnToPreviousRelease: () => undefined,
    endTrial: () => undefined,
    awaitRecovery: () => undefined,
    setTaskPolicy: assign({
      tasks: ({ context, event }) => ('tasks' in event ? event.tasks : context.tasks),
    }),
    keepTasks: assign({ tasks: 'keepTasks' }),
    /** An upgrade promises that tasks keep running, also if the new supervisor fails. */
    keepTasksOfHandover: assign({
      tasks: ({ context }) => (context.isHandover ? 'keepTasks' : context.tasks),
    }),
  },
  guards: {
    isHandover: ({ context }) => context.isHandover,
    cannotRun: ({ event }) => event.type === 'CHILD_EXITED' && (event.isFatal || event.isDuplicate),
    isDuplicateOnJoinedHost: ({ context, event }) =>
      event.type === 'CHILD_EXITED' && event.isDuplicate && context.isJoined,
  },
}).createMachine({
  id: 'supervisor',
  context: ({ input }) => ({
    isHandover: input?.isHandover ?? false,
    isJoined: input?.isJoined ?? false,
    tasks: 'requeueTasks',
  }),
  initial: 'active',
  states: {
    /** Every wait, poll and step of the supervisor follows the signal that leaving this state aborts. */
    active: {
      exit: 'abortSignal',
      initial: 'preparing',
      states: {
        /** Locks the data directory and writes what the children need. No child has been started. */
        preparing: { on: { PREPARED: 'starting' } },
        starting: {
          initial: 'connecting',
          states: {
            /** The children run, and the supervisor connects to NATS, except on an agent-only host. */
            connecting: {
              on: { CONNECTED: 'awaitingChildren', HANDOVER_RESUMED: 'replacingChildren' },
            },
            /**
             * Waits for a quorum, a leader and the agents. That would never end after a child has
             * exited for good, so the start fails. Any other child is restarted, and the wait covers
             * its recovery.
             */
            awaitingChildren: {
              on: {
                CHILD_EXITED: [{ guard: 'cannotRun', ...fail }, {}],
                CHILDREN_READY: 'checkingForOtherCluster',
              },
            },
            /**
             * `up` has checked before the start that no other cluster uses the external NATS server,
             * but two that start together both pass that check. Tasks from before this start may be
             * running, and the refusal must not end them.
             */
            checkingForOtherCluster: {
              on: {
                NO_OTHER_CLUSTER_FOUND: 'announcing',
                FAILED: { target: fail.target, actions: ['keepTasks', 'reportFailure'] },
              },
            },
            /** Restarts the adopted children one at a time, from this release. */
            replacingChildren: { on: { CHILDREN_READY: 'announcing' } },
            /** The command saves the settings, runs the example, and tells whoever waits for the start. */
            announcing: { on: { ANNOUNCED: '#supervisor.active.ready' } },
          },
        },
        ready: { on: { HOST_REMOVED: '#supervisor.stopping' } },
      },
      on: {
        STOP_REQUESTED: { target: 'stopping', actions: 'setTaskPolicy' },
        FAILED: fail,
        // A joined host with a duplicate child is a copy, and stops. The first host may have the whole
        // quorum, so stopping it could stop the cluster: it loses only that child.
        CHILD_EXITED: [{ guard: 'isDuplicateOnJoinedHost', ...fail }, { actions: 'awaitRecovery' }],
        // A host that was removed while it was off learns that during its start, and `up` must not
        // report success. In a handover nobody waits for the start, and the removal is an ordinary stop.
        HOST_REMOVED: [{ guard: 'isHandover', target: 'stopping' }, fail],
      },
    },
    /**
     * The trial ends only here, after a failure has had its turn to return to the previous release.
     * A stop interrupts the replacement of the children, and that error must not start the previous
     * release on a host that was told to stop.
     */
    stopping: { entry: 'endTrial', on: { STOPPED: 'stopped' } },
    stopped: { type: 'final' },
  },
});
