/**
 * Task metrics, maintained incrementally. A new leader rebuilds them from the timestamps of the
 * recovered tasks.
 *
 * The task scheduling delay (TSD) is reported as a ratio: execution time ÷ time since submission,
 * summed over the tasks that ran and ended (1 means that no task waited). It is also reported in
 * seconds from submission to start, with percentiles over the most recently started tasks.
 */

import type { Outcomes, TaskMetrics } from '#actors/client/system/bundled-framework.ts';
import type { Clock } from '#actors/ports/actor.ts';
import {
  addTo,
  SlidingWindowSums,
  type Sums,
  type TimeWindow,
} from '#actors/shared/sliding-window.ts';
import { add, type Tally } from '#protocol/resources/quantities.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { listRolePath } from '#protocol/resources/role-names.ts';
import { groupOfState } from '#protocol/tasks/task-groups.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { Task } from '../model/task.ts';

/** The number of recent delays kept for the percentiles. */
const DELAYS_MAX = 4096;

interface QueueCounts {
  tasks: number;
  allocatedCpus: number;
  allocatedMem: number;
  waiting: number;
  running: number;
  readonly outcomes: Tally;
}

/** Counts the elements of an array, not the array itself. */
export class MetricsCollector {
  private readonly counters = new Map<string, number>();
  private readonly queues = new Map<string, QueueCounts>();
  private readonly delays: number[] = [];
  private delayNext = 0;
  /** Includes queues that no longer exist. */
  private readonly totalOutcomes: Tally = {};
  /** Recent outcomes by queue. */
  private readonly recent = new SlidingWindowSums();
  private readonly clock: Pick<Clock, 'wallMs'>;

  constructor(clock: Pick<Clock, 'wallMs'>) {
    this.clock = clock;
  }

  count(name: string, by = 1): void {
    this.counters.set(name, (this.counters.get(name) ?? 0) + by);
  }

  onAdded(task: Task): void {
    if (task.array !== undefined) return;
    const queue = this.getQueue(task);
    queue.tasks += 1;
    this.classify(queue, task.chart.state, 1);
  }

  onRecovered(task: Task): void {
    if (task.array !== undefined) return;
    this.onAdded(task);
    if (task.chart.isActive && task.attempt !== undefined)
      this.onAllocated(task, task.attempt.resources);
    // A short task may end without ever reporting TASK_RUNNING, so its state history lacks the
    // start time.
    const startedAtMs =
      (task.attempts === 1 ? task.attempt?.startedAtMs : undefined) ??
      task.history.find(({ state }) => state === 'TASK_RUNNING')?.atMs;
    if (startedAtMs !== undefined) this.onStarted(task, startedAtMs);
    if (task.chart.isFinal) this.onEnded(task);
  }

  onRemoved(task: Task): void {
    if (task.array !== undefined) return;
    const queue = this.getQueue(task);
    queue.tasks -= 1;
    if (queue.tasks === 0) this.queues.delete(task.request.queue);
  }

  /** Records that a waiting task has moved from the queue `from`. */
  onMoved(task: Task, from: string): void {
    if (task.array !== undefined || from === task.request.queue) return;
    const before = { ...task, request: { ...task.request, queue: from } };
    this.classify(this.getQueue(before), task.chart.state, -1);
    this.onRemoved(before);
    this.onAdded(task);
  }

  onStateChanged(task: Task, before: TaskState): void {
    if (task.array !== undefined) return;
    const queue = this.getQueue(task);
    this.classify(queue, before, -1);
    this.classify(queue, task.chart.state, 1);
    this.count(task.chart.state);
  }

  /**
   * A series of short tasks shares one allocation, which counts once, for its first attempt. A
   * revocable attempt runs on lent cpus, and counts only from its promotion to an allocation.
   */
  onAllocated(task: Task, resources: Resources): void {
    if (task.attempt?.series !== undefined || task.attempt?.revocable) return;
    const queue = this.getQueue(task);
    queue.allocatedCpus += resources.cpus;
    queue.allocatedMem += resources.mem;
  }

  onFreed(task: Task, resources: Resources): void {
    if (task.attempt?.series !== undefined || task.attempt?.revocable) return;
    const queue = this.getQueue(task);
    queue.allocatedCpus -= resources.cpus;
    queue.allocatedMem -= resources.mem;
  }

  /** Records the start of the task's first attempt. */
  onStarted(task: Task, atMs: number): void {
    // The times come from different hosts, so clamp negative delays to zero.
    const seconds = Math.max(0, atMs - task.submittedAtMs) / 1000;
    this.recordOutcome(task, { started: 1, delaySeconds: seconds }, atMs);
    this.delays[this.delayNext] = seconds;
    this.delayNext = (this.delayNext + 1) % DELAYS_MAX;
  }

  onEnded(task: Task): void {
    if (task.array !== undefined) return;
    const atMs = task.endedAtMs ?? this.clock.wallMs();
    const failed = groupOfState[task.chart.state] === 'failed' ? 1 : 0;
    const finished = task.chart.state === 'TASK_FINISHED' ? 1 : 0;
    // A task that was never launched says nothing about how well tasks run.
    if (task.attempts === 0 && !finished)
      return void this.recordOutcome(task, { neverStarted: 1, failed }, atMs);
    const { startedAtMs, endedAtMs } = task.attempt ?? {};
    if (startedAtMs === undefined || endedAtMs === undefined)
      return void this.recordOutcome(task, { ended: 1, finished, failed }, atMs);
    const runSeconds = Math.max(0, endedAtMs - startedAtMs) / 1000;
    const sinceSubmissionSeconds = Math.max(0, endedAtMs - task.submittedAtMs) / 1000;
    const outcomes = { ended: 1, finished, failed, runSeconds, sinceSubmissionSeconds };
    this.recordOutcome(task, outcomes, atMs);
  }

  report(): TaskMetrics {
    const sorted = [...this.delays].sort((a, b) => a - b);
    const all = this.totalOutcomes;
    return {
      taskSchedulingDelay: {
        ratio: ratio(all.runSeconds, all.sinceSubmissionSeconds),
        secondsMean: ratio(all.delaySeconds, all.started),
        secondsP50: percentile(sorted, 0.5),
        secondsP99: percentile(sorted, 0.99),
      },
      taskSuccessRate: ratio(all.finished, all.ended),
      tasksNeverStarted: all.neverStarted ?? 0,
      counters: Object.fromEntries(this.counters),
      queues: Object.fromEntries(
        [...this.queues].map(([name, { outcomes, ...queue }]) => [
          name,
          {
            allocatedCpus: round(queue.allocatedCpus),
            allocatedMem: round(queue.allocatedMem),
            waiting: queue.waiting,
            running: queue.running,
            successRate: ratio(outcomes.finished, outcomes.ended),
            delaySecondsMean: ratio(outcomes.delaySeconds, outcomes.started),
          },
        ]),
      ),
    };
  }

  /**
   * Returns the outcomes by role, including subroles, with the total under `''`. Without a window,
   * covers all known tasks.
   */
  outcomes(span?: TimeWindow): Sums {
    const queueOutcomes =
      span === undefined
        ? [...this.queues].map(([name, { outcomes }]) => [name, outcomes] as const)
        : this.recent.over(span, this.clock.wallMs());
    const sums = new Map<string, Tally>();
    for (const [queue, outcomes] of queueOutcomes)
      for (const role of ['', ...listRolePath(queue)]) addTo(sums, role, outcomes);
    return sums;
  }

  outcomesByMinute(): readonly Partial<Outcomes>[] {
    return this.recent.minutes(this.clock.wallMs()).map((byQueue) => {
      const sum: Tally = {};
      for (const outcomes of byQueue.values()) add(sum, outcomes);
      return sum;
    });
  }

  private recordOutcome(task: Task, outcomes: Partial<Outcomes>, atMs: number): void {
    add(this.getQueue(task).outcomes, outcomes);
    add(this.totalOutcomes, outcomes);
    this.recent.add(task.request.queue, outcomes, atMs, this.clock.wallMs());
  }

  private classify(queue: QueueCounts, state: TaskState, change: number): void {
    const kind = kinds.get(state);
    if (kind !== undefined) queue[kind] += change;
  }

  private getQueue(task: Task): QueueCounts {
    return this.queues.getOrInsertComputed(task.request.queue, () => ({
      tasks: 0,
      allocatedCpus: 0,
      allocatedMem: 0,
      waiting: 0,
      running: 0,
      outcomes: {},
    }));
  }
}

const kinds: ReadonlyMap<TaskState, 'waiting' | 'running'> = new Map([
  ['TASK_BLOCKED', 'waiting'],
  ['TASK_QUEUED', 'waiting'],
  ['TASK_STAGING', 'running'],
  ['TASK_STARTING', 'running'],
  ['TASK_RUNNING', 'running'],
  ['TASK_KILLING', 'running'],
  ['TASK_UNREACHABLE', 'running'],
]);

function ratio(part = 0, whole = 0): number | null {
  return whole === 0 ? null : round(part / whole);
}

function round(value: number): number {
  return Math.round(value * 1e6) / 1e6;
}

/** Uses the nearest-rank method. */
function percentile(sorted: readonly number[], share: number): number | null {
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? null;
}
