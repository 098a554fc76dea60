/**
 * Holds back the queued tasks whose `throttle` has no room (docs/design/calls.md#throttles). Only a
 * task with a *permit* of its key asks for resources or a slot, so a full key delays no other.
 */

import type { Clock, Timer } from '#actors/ports/actor.ts';
import type { Throttle } from '#protocol/tasks/spec/throttle.ts';
import type { Task } from '../model/task.ts';
import { TaskQueue } from '../model/task-queue.ts';

interface Start {
  /** Monotonic: until then the start counts for `perSecond`. */
  readonly untilMs: number;
  /** It is pinned meanwhile, so that a new leader finds the start in its record. */
  readonly task: Task;
}

interface Key {
  readonly id: string;
  readonly waiting: TaskQueue;
  /** The tasks with a permit that are still queued. Each may start at any moment. */
  readonly admitted: Set<Task>;
  readonly active: Set<Task>;
  /** In the order of their ends, unless the tasks of a key have different rates. */
  starts: Start[];
  timer: Timer | undefined;
}

export interface ThrottleState {
  readonly running: number;
  readonly admitted: number;
  readonly waiting: number;
  readonly limit: 'atOnce' | 'perSecond' | undefined;
}

/** At a high rate a start expires every millisecond. Waiting this long costs a hundredth of the rate. */
const SCAN_PAUSE_MS = 10;
/** A task with a higher rate than its key's others has a start that expires sooner than the timer. */
const TIMER_MS_MAX = 60_000;

/** The elements of an array take the permits, not the array. */
export function isThrottled({ request, array }: Task): boolean {
  return request.throttle !== undefined && array === undefined;
}

export class Throttles {
  private readonly clock: Clock;
  private readonly admit: (task: Task) => void;
  /** No key is unused. */
  private readonly keys = new Map<string, Key>();
  private readonly changed = new Set<Key>();

  /** `admit` gets each task when it has its permit. */
  constructor(clock: Clock, admit: (task: Task) => void) {
    this.clock = clock;
    this.admit = admit;
  }

  /** Call for a queued task that has a `throttle`, and again when its request has changed. */
  enqueue(task: Task): void {
    const key = this.getKey(task);
    if (key.admitted.has(task)) this.admit(task);
    else key.waiting.add(task);
  }

  /** Call when such a task stops waiting, also because it is launched. */
  dequeue(task: Task): void {
    const key = this.getKey(task);
    if (!key.admitted.delete(task)) key.waiting.delete(task);
  }

  onLaunched(task: Task): void {
    const key = this.getKey(task);
    key.active.add(task);
    this.countStart(key, task, 0);
  }

  onAttemptEnded(task: Task): void {
    this.getKey(task).active.delete(task);
  }

  /** Call for each recovered task that has a `throttle`, before the first `flush`. */
  onRecovered(task: Task): void {
    const { attempt, earlier, chart } = task;
    if (attempt === undefined) return;
    const key = this.getKey(task);
    if (chart.isActive) key.active.add(task);
    for (const { stagedAtMs } of [...(earlier?.attempts ?? []), attempt])
      this.countStart(key, task, Math.max(0, this.clock.wallMs() - stagedAtMs));
  }

  /** Gives out the permits that have become free. Call before resources and slots are allocated. */
  flush(): void {
    for (const key of this.changed) {
      this.changed.delete(key);
      this.expireStarts(key);
      for (const task of key.waiting.values()) {
        if (findLimit(key, task.request.throttle!) !== undefined) break;
        key.waiting.delete(task);
        key.admitted.add(task);
        this.admit(task);
      }
      if (key.waiting.size + key.admitted.size + key.active.size + key.starts.length === 0)
        this.keys.delete(key.id);
    }
  }

  /** Returns undefined unless the task waits for a permit. */
  explain(task: Task): ThrottleState | undefined {
    const key = task.request.throttle && this.keys.get(getKeyId(task));
    if (!key?.waiting.has(task)) return undefined;
    const { active, admitted, waiting } = key;
    const limit = findLimit(key, task.request.throttle!);
    return { running: active.size, admitted: admitted.size, waiting: waiting.size, limit };
  }

  /** Also marks the key for the next `flush`. */
  private getKey(task: Task): Key {
    const key = this.keys.getOrInsertComputed(getKeyId(task), (id) => ({
      id,
      waiting: new TaskQueue(),
      admitted: new Set(),
      active: new Set(),
      starts: [],
      timer: undefined,
    }));
    this.changed.add(key);
    return key;
  }

  private countStart(key: Key, task: Task, ageMs: number): void {
    const { perSecond } = task.request.throttle!;
    const leftMs = perSecond === undefined ? 0 : toWindow(perSecond).lengthMs - ageMs;
    if (leftMs <= 0) return;
    task.pins += 1;
    key.starts.push({ untilMs: this.clock.monotonicMs() + leftMs, task });
  }

  /** While a timer is set, no start has expired, so a busy key is not scanned in every turn. */
  private expireStarts(key: Key): void {
    if (key.timer !== undefined || key.starts.length === 0) return;
    const nowMs = this.clock.monotonicMs();
    const { past = [], recent = [] } = Object.groupBy(key.starts, ({ untilMs }) =>
      untilMs <= nowMs ? 'past' : 'recent',
    );
    for (const { task } of past) task.pins -= 1;
    key.starts = recent;
    if (recent.length === 0) return;
    const nextMs = recent.reduce((first, { untilMs }) => Math.min(first, untilMs), Infinity);
    key.timer = this.clock.after(
      Math.min(Math.max(nextMs - nowMs, SCAN_PAUSE_MS), TIMER_MS_MAX),
      () => {
        key.timer = undefined;
        this.changed.add(key);
      },
    );
  }
}

/** No interval of `lengthMs` has more than `starts`. A rate below 1 spaces single starts. */
function toWindow(perSecond: number): { readonly starts: number; readonly lengthMs: number } {
  return { starts: Math.max(1, perSecond), lengthMs: 1000 / Math.min(1, perSecond) };
}

function findLimit({ admitted, active, starts }: Key, { atOnce, perSecond }: Throttle) {
  if (atOnce !== undefined && admitted.size + active.size >= atOnce) return 'atOnce';
  const isTooFast =
    perSecond !== undefined && admitted.size + starts.length >= toWindow(perSecond).starts;
  return isTooFast ? 'perSecond' : undefined;
}

function getKeyId({ owner, request: { throttle } }: Task): string {
  return `${throttle!.owner ?? owner}\0${throttle!.key}`;
}
