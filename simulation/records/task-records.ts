/**
 * The submitted tasks and the replies about them. Task clients write these records and checkers
 * read them.
 */
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';

/** Environment variables from which the process oracle learns a task's key and resources. */
export const taskEnvironment = {
  key: 'SIM_KEY',
  cpus: 'SIM_CPUS',
  mem: 'SIM_MEM',
  gpus: 'SIM_GPUS',
} as const;

export interface TaskRecord {
  /** The idempotency key, unique to the task. */
  readonly key: string;
  readonly request: SubmitInput;
  /** Exit code of the command if it runs to completion. */
  readonly exitCode: number;
  /** Set when the submission is acknowledged. */
  taskId: string | undefined;
  /** Error code of a permanently rejected submission. */
  refused: string | undefined;
  isKillRequested: boolean;
  /** The kill was acknowledged. */
  killed: boolean;
  /** The state that `get` last returned. */
  state: TaskState | undefined;
  reason: string | undefined;
  taskExitCode: number | undefined;
  attempts: number;
  submissions: number;
}

export interface PublishedState {
  readonly taskId: string;
  readonly state: TaskState;
  readonly atMs: number;
}

export class TaskRecords {
  readonly byKey = new Map<string, TaskRecord>();
  /** Final states that were published as task events. */
  readonly finalEvents: PublishedState[] = [];
  /** Inconsistent replies, such as two task ids for one idempotency key. */
  readonly contradictions: string[] = [];

  get acknowledged(): readonly TaskRecord[] {
    return [...this.byKey.values()].filter((record) => record.taskId !== undefined);
  }
}
