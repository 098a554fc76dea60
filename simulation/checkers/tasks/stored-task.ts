/** The past of a task of the simulated users, as the quorum has committed it. Times are virtual ms. */
import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { TaskChanges, TaskRequest } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { HistoryEntry } from '#protocol/tasks/task-views.ts';
import { allocatedStates } from '../../oracles/task-oracle.ts';

export interface StoredAttempt {
  readonly attemptId: string;
  /** The attempt id of each process: of a gang's ranks, or else the attempt's own. */
  readonly rankIds: readonly string[];
  readonly isRevocable: boolean;
  readonly isPrefetched: boolean;
  /** The first entry of the task's history after the attempt. */
  outcome?: HistoryEntry | undefined;
}

/** The state of a task that has no state znode. */
const QUEUED: TaskStateNode = {
  state: 'TASK_QUEUED',
  chart: { value: 'queued', attemptsLeft: 1 },
  attempts: 0,
  history: [],
};

export class StoredTask {
  readonly id: string;
  readonly number: number;
  /** As submitted. An element has the request of its array. */
  readonly request: TaskRequest;
  /** Set for an element. */
  readonly array: StoredTask | undefined;
  readonly elements: StoredTask[] = [];
  readonly attempts: StoredAttempt[] = [];
  readonly createdMs: number;
  readonly versions: { readonly atMs: number; readonly node: TaskStateNode }[];
  isArchived = false;

  constructor(id: string, node: TaskNode, array: StoredTask | undefined, nowMs: number) {
    this.id = id;
    this.number = node.order;
    this.request = array?.request ?? node.request!;
    this.array = array;
    this.createdMs = nowMs;
    this.versions = [{ atMs: nowMs, node: QUEUED }];
    array?.elements.push(this);
  }

  get node(): TaskStateNode {
    return this.versions.at(-1)!.node;
  }

  get isArray(): boolean {
    return this.array === undefined && this.request.array !== undefined;
  }

  get isActive(): boolean {
    return allocatedStates.has(this.node.state);
  }

  get hasEnded(): boolean {
    return isFinal(this.node.state);
  }

  /** Of an element. */
  get index(): string | undefined {
    return this.id.split('_')[1];
  }

  /** The stored changes of the request, including those of an element's array. */
  get changes(): TaskChanges {
    return { ...this.array?.node.changes, ...this.node.changes };
  }

  /** Returns the states that the task has had from that time on. */
  listSince(sinceMs: number): TaskStateNode[] {
    const first = this.versions.findLastIndex(({ atMs }) => atMs < sinceMs);
    return this.versions.slice(Math.max(0, first)).map(({ node }) => node);
  }

  /** Records a write of the state znode. Returns the attempts that it ends and starts. */
  update(node: TaskStateNode, nowMs: number): { ended?: StoredAttempt; started?: StoredAttempt } {
    const previous = this.isActive ? this.attempts.at(-1) : undefined;
    this.versions.push({ atMs: nowMs, node });
    const attempt = this.isActive ? node.attempt : undefined;
    // An attempt can be lost with its agent while its first write still waits to be sent.
    for (const { attemptId, state } of node.history) {
      if (attemptId === undefined || attemptId === attempt?.attemptId) continue;
      if (state !== 'TASK_STAGING' || this.attempts.some((known) => known.attemptId === attemptId))
        continue;
      const outcome = findOutcome(node, attemptId);
      this.attempts.push({
        attemptId,
        rankIds: [],
        isRevocable: false,
        isPrefetched: false,
        outcome,
      });
    }
    if (attempt?.attemptId === previous?.attemptId) return {};
    if (previous !== undefined) previous.outcome = findOutcome(node, previous.attemptId);
    const started = attempt && {
      attemptId: attempt.attemptId,
      rankIds: (attempt.ranks ?? [attempt]).map(({ attemptId }) => attemptId),
      isRevocable: attempt.revocable === true,
      isPrefetched: attempt.series !== undefined,
    };
    if (started !== undefined) this.attempts.push(started);
    return { ended: previous, started };
  }
}

function findOutcome({ history }: TaskStateNode, attemptId: string): HistoryEntry | undefined {
  const last = history.findLastIndex(
    (entry) => entry.attemptId === attemptId && allocatedStates.has(entry.state),
  );
  return history[last + 1];
}
