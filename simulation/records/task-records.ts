/**
 * The submitted tasks and the replies about them. Task clients write these records and checkers
 * read them.
 */
import type { SubmitInput, TaskChanges } from '#protocol/tasks/task-request.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';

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
  /** Set when the submission is acknowledged. */
  taskId?: string;
  /** Error code of a permanently rejected submission. */
  refused?: string;
  /** The state that `get` last returned. */
  state?: TaskState;
}

/** The fields that the simulated users' requests have. */
export interface CallBody {
  readonly taskId?: string;
  readonly changes?: TaskChanges;
  readonly elements?: string;
  readonly [field: string]: unknown;
}

/**
 * A request of a user. It may take effect at any time after `sentMs`, and more than once, because
 * the client and the network repeat it. Times are virtual ms.
 */
export interface Call {
  /** For example `task.kill`. */
  readonly endpoint: string;
  readonly body: CallBody;
  readonly sentMs: number;
  acknowledgedMs?: number;
}

/** Receives all that the cluster tells the users. */
export interface ReplyListener {
  onReply(call: Call, reply: Record<string, unknown>): void;
  onRefusal(call: Call, code: string): void;
  onEvent(event: TaskEvent): void;
}

export class TaskRecords {
  readonly byKey = new Map<string, TaskRecord>();
  /** The names of the schedules, which are also the keys of their runs. */
  readonly schedules = new Set<string>();
  /** By session id: the earliest virtual time at which a session that holds leases may expire. */
  readonly sessionEndsMs = new Map<string, number>();
  hasDrained = false;
  hasRequeuedAtStop = false;
  /** Whether a user has sent a request whose size can split a commit into several multis. */
  hasLargeRequest = false;
  /** By task id. The calls about an element are filed under its array. */
  private readonly calls = new Map<string, Call[]>();

  get acknowledged(): readonly TaskRecord[] {
    return [...this.byKey.values()].filter((record) => record.taskId !== undefined);
  }

  /** Whether a user has submitted this request, rather than a service or another workload. */
  owns({ env }: Pick<SubmitInput, 'env'>): boolean {
    const key = env?.[taskEnvironment.key] ?? '';
    return this.byKey.has(key) || this.schedules.has(key);
  }

  addCall(call: Call): void {
    this.hasDrained ||= call.endpoint === 'cluster.drain';
    if (call.body.taskId === undefined) return;
    const submittedId = toSubmittedId(call.body.taskId);
    this.calls.set(submittedId, [...(this.calls.get(submittedId) ?? []), call]);
  }

  /** Returns the calls about the task, its array, or any element of that array. */
  listRelatedCalls(taskId: string, endpoint: string): Call[] {
    return (this.calls.get(toSubmittedId(taskId)) ?? []).filter(
      (call) => call.endpoint === endpoint,
    );
  }

  /** Returns the calls that apply to the task: its own, and for an element those about its array. */
  listCalls(taskId: string, endpoint: string): Call[] {
    return this.listRelatedCalls(taskId, endpoint).filter(({ body }) =>
      body.elements === undefined
        ? body.taskId === taskId || body.taskId === toSubmittedId(taskId)
        : body.elements.split(',').some((index) => `${body.taskId}_${index}` === taskId),
    );
  }

  /** Whether a user has asked to run the task, or a part of its array, again after its end. */
  mayBeReopened(taskId: string): boolean {
    return this.listRelatedCalls(taskId, 'task.requeue').some(({ body }) => body.evenIfEnded);
  }
}

/** Returns the id of an element's array, or else the id itself. */
function toSubmittedId(taskId: string): string {
  return taskId.split('_', 1)[0]!;
}
