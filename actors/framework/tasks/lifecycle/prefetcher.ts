/**
 * Prefetching (decision 66): when a short task gets resources, the tasks directly behind it in the
 * queue are launched with it, as a series. The agent runs them one after another in the first
 * task's allocation, so they share their quorum writes and messages.
 *
 * Only tasks that every policy would start next are prefetched: all waiting tasks must have the same
 * owner, queue and priority, and a series has consecutive numbers and equal resource requests.
 */
import type { AttemptId, TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { type Attempt, getSubmittedTask, type Task } from '../model/task.ts';
import { toResourceRequest } from './translation.ts';

/** The expected duration of a series, which is how long a task that arrives meanwhile may wait. */
const SERIES_MS = 200;
/** A shorter series saves too little. */
const SERIES_TASKS = { min: 4, max: 64 } as const;
/** The time between the exit of a task and the start of the next. */
const START_MS = 2;
/** A kind of task is prefetched once this many in a row have finished. */
const SAMPLES_MIN = 8;
const KINDS_MAX = 1000;

interface RunTimes {
  samples: number;
  /** An exponential moving average. */
  meanMs: number;
}

export class Prefetcher {
  /** By kind. A new leader starts without any. */
  private readonly runTimes = new Map<string, RunTimes>();
  /** The queued tasks, each with its owner, queue and priority at the time of its request. */
  private readonly groups = new Map<TaskId, string>();
  private readonly groupSizes = new Map<string, number>();
  /** The queued tasks that are not elements of an array. */
  private readonly byNumber = new Map<number, Task>();

  /** Call for each new or replaced resource request. */
  onQueued(task: Task): void {
    this.onDequeued(task);
    const group = `${task.owner} ${task.request.queue} ${task.request.priority}`;
    this.groups.set(task.id, group);
    this.groupSizes.set(group, (this.groupSizes.get(group) ?? 0) + 1);
    if (task.element === undefined) this.byNumber.set(task.order, task);
  }

  onDequeued(task: Task): void {
    const group = this.groups.get(task.id);
    if (group === undefined) return;
    this.groups.delete(task.id);
    const size = this.groupSizes.get(group)! - 1;
    if (size === 0) this.groupSizes.delete(group);
    else this.groupSizes.set(group, size);
    if (task.element === undefined) this.byNumber.delete(task.order);
  }

  /** Learns from a finished attempt. After any other end, the kind is measured anew. */
  onAttemptEnded(task: Task, { startedAtMs, endedAtMs }: Attempt, hasFinished: boolean): void {
    const kind = getKind(task);
    if (!hasFinished) {
      this.runTimes.delete(kind);
      return;
    }
    const runMs = Math.max(0, endedAtMs! - startedAtMs!);
    const known = this.runTimes.get(kind);
    if (known !== undefined) {
      known.samples += 1;
      known.meanMs += (runMs - known.meanMs) / Math.min(known.samples, SAMPLES_MIN);
      return;
    }
    if (this.runTimes.size >= KINDS_MAX) this.runTimes.clear();
    this.runTimes.set(kind, { samples: 1, meanMs: runMs });
  }

  /**
   * Selects the tasks to prefetch behind those that have just been launched. Each is paired with the
   * first task of its series; the series take turns.
   */
  select(launched: readonly Task[]): readonly (readonly [task: Task, first: Task])[] {
    if (this.groupSizes.size !== 1 || launched.length === 0) return [];
    const last = launched.reduce((one, other) => (isBefore(one, other) ? other : one));
    const length = this.getSeriesLength(last);
    let next = this.findNext(last);
    if (length < SERIES_TASKS.min || next === undefined) return [];
    const signature = getSignature(last);
    const isAlike = (task: Task) => canJoinSeries(task) && getSignature(task) === signature;
    const firsts = launched.filter(isAlike);
    const selected: [Task, Task][] = [];
    while (selected.length < firsts.length * (length - 1) && next && isAlike(next) && isNew(next)) {
      selected.push([next, firsts[selected.length % firsts.length]!]);
      next = this.findNext(next);
    }
    return selected;
  }

  /** A series is never longer than the evidence for it. */
  private getSeriesLength(task: Task): number {
    const { samples = 0, meanMs = 0 } = this.runTimes.get(getKind(task)) ?? {};
    if (samples < SAMPLES_MIN) return 0;
    return Math.min(SERIES_TASKS.max, samples, Math.floor(SERIES_MS / (meanMs + START_MS)));
  }

  private findNext({ order, element }: Task): Task | undefined {
    if (element === undefined) return this.byNumber.get(order + 1);
    const next = element.array.array!.live.get(element.position + 1);
    return next && this.groups.has(next.id) ? next : undefined;
  }
}

/**
 * A prefetched attempt that the agent returns is not counted, so it needs another id than the
 * attempt that then runs under its number.
 */
export function toPrefetchedId(attemptId: AttemptId): AttemptId {
  return `${attemptId}p` as AttemptId;
}

/** The tasks of a parameter sweep have names that differ only in numbers. */
function getKind({ owner, request }: Task): string {
  return `${owner} ${request.name.replace(/\d+/g, '')}`;
}

function getSignature(task: Task): string {
  const request = toResourceRequest(task, getSubmittedTask(task).directoryAgents);
  return JSON.stringify({ ...request, kind: getKind(task) });
}

function isBefore(one: Task, other: Task): boolean {
  return (one.order - other.order || one.element!.position - other.element!.position) < 0;
}

/** Whether the task has certainly never been launched, so that its prefetched id is unused. */
function isNew({ history }: Task): boolean {
  return history.length < limits.taskHistory && history.every((entry) => !entry.attemptId);
}

/**
 * Backfill relies on a time limit that counts from the allocation. GPUs, ports and volumes are
 * assigned to one attempt. A series is run again if its host crashes, and goes on after a failure.
 */
function canJoinSeries({ request, attempt, element }: Task): boolean {
  const { timeoutSeconds, gang, volumes, stdin, terminal, constraints } = request;
  const { gpus = 0, ports = [] } = attempt?.resources ?? {};
  return (
    (timeoutSeconds ?? gang ?? volumes ?? stdin ?? terminal) === undefined &&
    gpus + ports.length === 0 &&
    request.requeue !== false &&
    element?.array.request.array?.maxFails === undefined &&
    !request.singleton &&
    constraints.every(({ unique, atMost }) => (unique ?? atMost) === undefined)
  );
}
