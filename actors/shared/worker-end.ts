/** What the end of a worker's process means for its calls (docs/design/calls.md#the-end-of-a-worker). */

import { parseWorkerJournal, type WorkerEnd } from '#protocol/tasks/calls/worker-messages.ts';
import { HEALTH_REASON } from '#protocol/tasks/check-results.ts';
import type { TaskReason, TaskState } from '#protocol/tasks/task-states.ts';

/** The last status of a worker's attempt, as its agent or its task has it. */
interface FinalStatus {
  readonly state?: TaskState | undefined;
  readonly reason?: TaskReason | undefined;
  readonly exitCode?: number | undefined;
  readonly signal?: string | undefined;
  readonly report?: string | undefined;
}

export function toWorkerEnd({ state, reason, exitCode, signal, report }: FinalStatus): WorkerEnd {
  // A function can end the process with any exit code, also with 0.
  const hasDied =
    state === 'TASK_FAILED' ||
    state === 'TASK_FINISHED' ||
    (state === 'TASK_KILLED' && reason === HEALTH_REASON);
  // Nothing syncs the journal. If the process has vanished with its host, the last starts may be missing.
  const journal = (exitCode ?? signal) === undefined ? undefined : parseWorkerJournal(report);
  if (journal === undefined) return { hasDied };
  // The user's code can write other fields, of any depth.
  return { hasDied, journal: { started: journal.started, timedOut: journal.timedOut ?? [] } };
}
