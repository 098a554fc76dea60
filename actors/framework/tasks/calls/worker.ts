/** The leader's record of a worker: one attempt of a task that runs calls. */

import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import type { WorkerDeclaration } from '#protocol/tasks/calls/function-declaration.ts';
import type { Assignment, WorkerEnd } from '#protocol/tasks/calls/worker-messages.ts';
import type { Call } from '../model/calls.ts';
import type { Task } from '../model/task.ts';

/** All times are monotonic. */
export class Worker {
  readonly attemptId: AttemptId;
  readonly agentId: AgentId;
  readonly hostname: string;
  /** Undefined if it has left the tree, which a new leader may find. */
  readonly task: Task | undefined;
  /** The calls that it has been given, by sequence and in that order. */
  readonly calls = new Map<number, Call>();
  /** Set once this leader has accepted it. */
  declaration: WorkerDeclaration | undefined;
  /** The qualified names of its functions. */
  functionKeys: readonly string[] = [];
  refusal: string | undefined;
  /**
   * It has answered this leader, so `received` is up to date. Until then the next sequence is not
   * known: the calls with the highest ones may have ended.
   */
  hasAnswered = false;
  received = 0;
  lastSequence = 0;
  isStopping = false;
  /** Its agent has said that its process is gone, and has sent all its results. */
  isEnded = false;
  /** How it has ended, if its agent has said that too. */
  end: WorkerEnd | undefined;
  /** It has not confirmed its last calls, so its event loop may be blocked. */
  isStalled = false;
  /** It has a call that must run alone. */
  isExclusive = false;

  // What the next order will have.
  assignments: Assignment[] = [];
  /** The last sequence of the previous order. */
  sentUpTo = 0;
  acknowledged: number[] = [];
  /** By sequence: when the worker is replaced, unless it has ended that aborted call. */
  readonly aborted = new Map<number, number>();
  pollAtMs = 0;
  /** `lastSequence` at the previous poll. What it lacks of those has been lost. */
  polledUpTo = 0;

  unreachableSinceMs: number | undefined;
  /** Since when its task is known to have no process. */
  deadSinceMs: number | undefined;

  constructor(place: Pick<Worker, 'attemptId' | 'agentId' | 'hostname'>, task: Task | undefined) {
    this.attemptId = place.attemptId;
    this.agentId = place.agentId;
    this.hostname = place.hostname;
    this.task = task;
  }

  /** Whether the master counts its task's attempt as launched. */
  get isActive(): boolean {
    return this.task?.chart.isActive === true && this.task.attempt?.attemptId === this.attemptId;
  }

  get isOpen(): boolean {
    if (this.declaration === undefined || this.isStopping || this.isEnded) return false;
    const isReachable = this.unreachableSinceMs === undefined && !this.isStalled;
    return isReachable && this.isActive && this.task!.chart.value === 'running';
  }

  get freeSlots(): number {
    return this.isOpen && !this.isExclusive ? this.declaration!.concurrency - this.calls.size : 0;
  }
}
