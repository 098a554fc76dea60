/** The status of an attempt, and the reasons for which the agent stops one. */
import type { StatusUpdate } from '#protocol/agents/messages.ts';

/** A status update before the status update manager has numbered it. */
export type Status = Omit<StatusUpdate, 'attemptId' | 'number' | 'atMs'> & {
  readonly atMs?: number;
};

/** Why an attempt is being stopped. Determines its terminal update; `abandoned` sends none. */
export type StopCause = 'requested' | 'agentShutdown' | 'timedOut' | 'failed' | 'abandoned';

/** The terminal status of an attempt that the agent stops, however its command then exits. */
export type Verdict = Pick<
  StatusUpdate,
  'state' | 'reason' | 'message' | 'revocation' | 'hostCrashed'
>;

export const requeued: Verdict = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_RESTARTED',
  message: 'The agent was stopped',
};

export interface Stopping {
  readonly cause: StopCause;
  readonly graceMs: number;
  /** Set while an evicted attempt has time to save: its age at which the stop signal is due. */
  readonly atAgeMs?: number;
  /** Set for the cause `failed`, and when an agent that shuts down requeues its tasks. */
  readonly verdict?: Verdict;
  /** The attempt's `killCause` when the stop began. */
  readonly killCause?: 'requeue' | 'preemption';
}
