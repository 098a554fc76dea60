/** The progress of a job array: which of its elements exist, and how they ended. */

import {
  IndexSet,
  type Indices,
  indicesOf,
} from '../../../../protocol/tasks/arrays/index-ranges.ts';
import type { ArrayView, Used } from '../../../../protocol/tasks/task-api.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Task } from './task.ts';

/**
 * Artifact locations are stored with the array, because its elements may be archived long before a
 * consumer needs them.
 */
export interface MadeByArray {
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
  readonly unfinished: IndexSet;
  /** The elements that have been created and have not ended, by position. */
  readonly live = new Map<number, Task>();
  /** The number of live elements that have been launched at least once. */
  started = 0;
  /** The grace period of a requested kill. */
  killGraceSeconds: number | undefined;
  /** While true, no element starts. */
  held: boolean;
  /**
   * The number of elements in the task store, including ended ones. The array is archived after
   * them.
   */
  kept = 0;
  made: MadeByArray | undefined;
  /** The resource usage of the ended elements. */
  used: Used | undefined;

  readonly elements: Indices;

  constructor({ array, held }: TaskRequest, kept?: ArrayNode) {
    this.elements = indicesOf(array!);
    this.held = (kept === undefined ? held : kept.held) ?? false;
    this.made = kept?.made;
    this.used = kept?.used;
    this.next = kept?.next ?? 0;
    this.unfinished = IndexSet.parse(kept?.unfinished ?? '');
  }

  /** Whether the element with this index finished successfully; undefined until it has ended. */
  hasFinished(index: number): boolean | undefined {
    const position = this.elements.positionOf(index);
    if (position === undefined || this.unfinished.has(position)) return false;
    return position >= this.next || this.live.has(position) ? undefined : true;
  }
}

/** The persisted part of `ArrayProgress`. */
export interface ArrayNode {
  readonly held?: boolean | undefined;
  readonly next: number;
  readonly unfinished: string;
  readonly made?: MadeByArray | undefined;
  readonly used?: Used | undefined;
}

/** Counts the waiting elements that have not been created yet. */
export function toBeMade({ elements, next, unfinished }: ArrayProgress): number {
  return elements.count - next - (unfinished.size - unfinished.countBelow(next));
}

export function arrayViewOf(progress: ArrayProgress): ArrayView {
  const { next, live, started, unfinished, elements } = progress;
  // Elements that were cancelled before creation also count as ended.
  const ended = next - live.size + unfinished.size - unfinished.countBelow(next);
  return {
    elements: elements.count,
    waiting: elements.count - ended - started,
    passed: next,
    running: started,
    finished: ended - unfinished.size,
    unfinished: unfinished.size,
    ...(progress.held && ended < elements.count && { held: true }),
    ...(progress.used && { used: progress.used }),
    ...(unfinished.size > 0 && { unfinishedIndices: unfinishedOf(progress) }),
  };
}

const PARTS_TOLD = 40;

/** Formats the indices of the failed and killed elements, truncated if there are many. */
export function unfinishedOf({ unfinished, elements }: ArrayProgress): string {
  const parts: string[] = [];
  for (const [first, last] of unfinished.ranges()) {
    const [from, to] = [elements.at(first), elements.at(last)];
    if (to - from === last - first) parts.push(first === last ? `${from}` : `${from}-${to}`);
    else
      for (let at = first; at <= last && parts.length < PARTS_TOLD; at++)
        parts.push(String(elements.at(at)));
    if (parts.length >= PARTS_TOLD) return `${parts.slice(0, PARTS_TOLD).join(',')},…`;
  }
  return parts.join(',');
}
