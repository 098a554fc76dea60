/** The progress of a job array: which of its elements exist, and how they ended. */

import { assert } from '#protocol/core/errors.ts';
import { getArrayIndices, IndexSet, type Indices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { ArrayView, Used } from '#protocol/tasks/task-views.ts';
import type { Task } from './task.ts';

/**
 * Artifact locations are stored with the array, because its elements may be archived long before a
 * consumer needs them.
 */
export interface ArrayArtifacts {
  /** The agents on which an element has finished: host name by agent id. */
  readonly agents: Readonly<Record<string, string>>;
  /**
   * For a retried array: the original submission and its finished indices, whose artifacts the
   * retry also provides.
   */
  readonly earlier?: { readonly submission: string; readonly indices: string };
}

/** Tracks which elements of an array have been created, started and ended. */
export class ArrayProgress {
  /** The position of the next element to create. */
  next = 0;
  /**
   * Positions of the elements that failed or were killed, including those cancelled before they
   * were created.
   */
  readonly unsuccessful: IndexSet;
  /** The elements that have been created and have not ended, by position. */
  readonly live = new Map<number, Task>();
  /** Positions of the elements that were created ahead of their turn. */
  readonly early: IndexSet;
  /**
   * Live elements that do not count toward `atOnce`, and request no resources: those that are held,
   * and those that wait for their turn after a hold or an early creation.
   */
  readonly parked = new Set<Task>();
  /** Includes all parked elements that are queued, so that held ones need not be visited. */
  readonly parkedInQueue = new Set<Task>();
  /** The number of live elements that have been launched at least once. */
  started = 0;
  /** The number of unsuccessful elements that failed by themselves, for `maxFails`. */
  failures: number;
  /** The grace period of a requested kill. */
  killGraceSeconds: number | undefined;
  /** While true, no element starts. */
  held: boolean;
  /**
   * The number of elements in the task store, including ended ones. The array is archived after
   * them.
   */
  storedElements = 0;
  artifacts: ArrayArtifacts | undefined;
  /** The resource usage of the ended elements. */
  used: Used | undefined;

  readonly elements: Indices;

  constructor({ array, held }: TaskRequest, stored?: ArrayNode) {
    this.elements = getArrayIndices(array!);
    assert(this.elements !== undefined, 'the indices of the array are not valid');
    this.held = (stored === undefined ? held : stored.held) ?? false;
    this.artifacts = stored?.artifacts;
    this.used = stored?.used;
    this.next = stored?.next ?? 0;
    this.failures = stored?.failures ?? 0;
    this.early = IndexSet.parse(stored?.early ?? '');
    this.unsuccessful = IndexSet.parse(stored?.unsuccessful ?? '');
  }

  /** Whether the element with this index finished successfully; undefined until it has ended. */
  hasFinished(index: number): boolean | undefined {
    const position = this.elements.positionOf(index);
    if (position === undefined || this.unsuccessful.has(position)) return false;
    return this.isUncreated(position) || this.live.has(position) ? undefined : true;
  }

  /** Whether the element with this index has been launched, or has ended without a launch. */
  hasStarted(index: number): boolean {
    const attempts = this.live.get(this.elements.positionOf(index) ?? -1)?.attempts ?? 0;
    return attempts > 0 || this.hasFinished(index) !== undefined;
  }

  /** Whether the element is waiting, and is not a task yet. */
  isUncreated(position: number): boolean {
    return position >= this.next && !this.early.has(position) && !this.unsuccessful.has(position);
  }
}

/** The persisted part of `ArrayProgress`. */
export interface ArrayNode {
  readonly held?: boolean | undefined;
  readonly next: number;
  readonly early?: string | undefined;
  readonly unsuccessful: string;
  readonly failures?: number | undefined;
  readonly artifacts?: ArrayArtifacts | undefined;
  readonly used?: Used | undefined;
}

/** Counts the waiting elements that have not been created yet. */
export function countUncreated({ elements, next, early, unsuccessful }: ArrayProgress): number {
  let count = elements.count - next - (unsuccessful.size - unsuccessful.countBelow(next));
  for (const [first, last] of early.ranges())
    for (let position = Math.max(first, next); position <= last; position++)
      if (!unsuccessful.has(position)) count -= 1;
  return count;
}

export function toArrayView(progress: ArrayProgress): ArrayView {
  const { next, live, unsuccessful, elements } = progress;
  // Elements that were cancelled before creation also count as ended.
  const ended = elements.count - countUncreated(progress) - live.size;
  let running = 0;
  for (const { attempt, chart } of live.values()) {
    // A prefetched element has been launched, but waits on its agent for its turn.
    const isPrefetched = attempt?.series !== undefined && chart.value === 'staging';
    if (chart.isActive && !isPrefetched) running += 1;
  }
  return {
    elements: elements.count,
    waiting: elements.count - ended - running,
    expanded: next,
    ...(progress.early.size > 0 && { earlyPositions: progress.early.pack() }),
    running,
    finished: ended - unsuccessful.size,
    unsuccessful: unsuccessful.size,
    ...(progress.held && ended < elements.count && { held: true }),
    ...(progress.failures > 0 && { failures: progress.failures }),
    ...(progress.used && { used: progress.used }),
    ...(unsuccessful.size > 0 && { unsuccessfulIndices: formatUnsuccessful(progress) }),
  };
}

const RANGES_SHOWN_MAX = 40;

/** Formats the indices of the failed and killed elements, truncated if there are many. */
export function formatUnsuccessful({ unsuccessful, elements }: ArrayProgress): string {
  const ranges: string[] = [];
  for (const [first, last] of unsuccessful.ranges()) {
    const [from, to] = [elements.at(first), elements.at(last)];
    if (to - from === last - first) ranges.push(first === last ? `${from}` : `${from}-${to}`);
    else
      for (let at = first; at <= last && ranges.length < RANGES_SHOWN_MAX; at++)
        ranges.push(String(elements.at(at)));
    if (ranges.length >= RANGES_SHOWN_MAX)
      return `${ranges.slice(0, RANGES_SHOWN_MAX).join(',')},…`;
  }
  return ranges.join(',');
}
