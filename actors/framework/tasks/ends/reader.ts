/**
 * Reads ends by their numbers, from the task store and the history. The numbers have no gaps, so
 * the reader notices every end that is no longer there, whatever has removed it.
 */

import { createTimeLimit } from '#actors/core/time-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { ArchivedEnd } from '#actors/ports/history-store.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { encode } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { EndsReply, TaskEnd } from '#protocol/tasks/task-ends.ts';
import type { ArchivedCalls, CallEnd } from '../blocks/archived-calls.ts';
import type { HistoryHealth } from '../history/health.ts';
import { buildEndEvent } from '../lifecycle/events.ts';
import type { StoredEnd, Task } from '../model/task.ts';
import type { ArchivedTasks } from '../store/archived-tasks.ts';
import { describeExpired } from './positions.ts';
import type { EndSequence } from './sequence.ts';

/** How many numbers a page, or a step of the search for the oldest position, examines at most. */
const NUMBERS_PER_STEP = 1000;
/** An archived task may take a megabyte, however small its end is. */
const PAGE_MS = 20;

export interface EndQuery {
  readonly after: number;
  /** Undefined for all owners. */
  readonly owner: string | undefined;
  readonly limit: number;
}

export interface EndReaderDeps {
  readonly clock: Clock;
  readonly sequence: EndSequence;
  readonly archived: ArchivedTasks;
  readonly calls: ArchivedCalls;
  readonly health: HistoryHealth;
}

/** Where an end is: with a task in the tree, in a record, or in a block. */
type Place = Pick<ArchivedEnd, 'id' | 'owner'> | CallEnd;

export class EndReader {
  private readonly deps: EndReaderDeps;
  /** By the owner of a query: the highest number at which it has failed for a missing end. */
  private readonly expired = new BoundedMap<string | undefined, number>(limits.users);

  constructor(deps: EndReaderDeps) {
    this.deps = deps;
  }

  /** Throws POSITION_EXPIRED, and UNAVAILABLE or NO_HISTORY while the history is incomplete. */
  readPage({ after, owner, limit }: EndQuery): EndsReply {
    const { sequence, clock } = this.deps;
    const last = sequence.getLast(owner);
    const upTo = Math.min(last, after + (owner === undefined ? limit : NUMBERS_PER_STEP));
    const locate = this.createLocator(after, upTo);
    const isLate = createTimeLimit(clock, PAGE_MS);
    const ends: TaskEnd[] = [];
    let bytes = 0;
    let done = after;
    for (; done < upTo && ends.length < limit && !isLate(); done++) {
      const number = done + 1;
      const entry = locate(number);
      if (entry !== undefined && owner !== undefined && entry.owner !== owner) continue;
      const found = entry && this.read(number, entry);
      // The end is missing: retention has removed it, or the leader lacks that part of the history.
      // We first return the ends before it, and the next page handles the gap.
      if (found === undefined) {
        if (ends.length === 0) done = this.skipGap(done, owner);
        break;
      }
      const position = sequence.positions.format(number);
      const end = { ...buildEndEvent(found.task, found.end), position };
      bytes += encode(end, 'json').length;
      if (bytes > limits.pageBytes && ends.length > 0) break;
      ends.push(end);
    }
    const more = done < last;
    return { ends, position: sequence.positions.format(more ? done : sequence.getLast()), more };
  }

  /**
   * Returns the lowest number after which all ends of the owner, or of all owners, are retained.
   * Retention does not remove tasks in the order of their numbers, so this searches from the newest.
   * Throws UNAVAILABLE or NO_HISTORY.
   */
  *findOldest(owner: string | undefined): Steps<number> {
    const { sequence } = this.deps;
    const lowest = Math.max(this.expired.get(owner) ?? 0, sequence.positions.oldest!);
    let gap = yield* this.findLastGap(lowest, sequence.getLast(owner));
    while (owner !== undefined && gap > lowest) {
      const previous = this.findNext(gap, owner)?.previous ?? gap;
      if (previous >= gap) break;
      // The missing end was another owner's.
      yield;
      gap = yield* this.findLastGap(lowest, previous);
    }
    return gap;
  }

  /** Returns the highest number in this range whose end is missing, or else `lowest`. */
  private *findLastGap(lowest: number, highest: number): Steps<number> {
    const { health } = this.deps;
    for (let upTo = highest; upTo > lowest; upTo -= NUMBERS_PER_STEP) {
      const after = Math.max(lowest, upTo - NUMBERS_PER_STEP);
      const locate = this.createLocator(after, upTo);
      for (let number = upTo; number > after; number--) {
        if (locate(number) !== undefined) continue;
        health.requireComplete();
        return number;
      }
      yield;
    }
    return lowest;
  }

  /** Returns a function that finds the task of a number in this range, during the current turn. */
  private createLocator(after: number, upTo: number) {
    let archived: Map<number, Place> | undefined;
    return (number: number): Place | undefined => {
      const task = this.deps.sequence.tasks.get(number);
      if (task !== undefined) return task;
      archived ??= new Map(this.listArchived(after, upTo).map((end) => [end.number, end]));
      return archived.get(number);
    };
  }

  /**
   * After a restore from a backup, the history can have ends that the tree has lost, and their
   * numbers are used again. Each end has the term in which it was numbered, and we keep only those
   * whose term is the one that the tree records for their number.
   */
  private listArchived(after: number, upTo: number): (ArchivedEnd | CallEnd)[] {
    const { archived, calls, sequence } = this.deps;
    return [...archived.history.listEnds(after, upTo), ...calls.listEnds(after, upTo)].filter(
      ({ number, term }) => term === sequence.positions.findTerm(number),
    );
  }

  private read(number: number, place: Place): { task: Task; end: StoredEnd } | undefined {
    const { sequence, archived, calls } = this.deps;
    const task =
      'block' in place
        ? calls.getByEnd(place)
        : (sequence.tasks.get(number) ?? archived.get(place.id as TaskId));
    const end = task?.ends?.find((one) => one.number === number);
    return task && end && { task, end };
  }

  /**
   * Call if the end that follows `after` is missing. Returns the number before the owner's next
   * end if only other owners' ends lie in between, and throws otherwise.
   */
  private skipGap(after: number, owner: string | undefined): number {
    const { health, sequence } = this.deps;
    const next = owner === undefined ? undefined : this.findNext(after, owner);
    if (next !== undefined && next.previous! <= after) return next.number! - 1;
    health.requireComplete();
    this.expired.set(owner, Math.max(this.expired.get(owner) ?? 0, after + 1));
    throw describeExpired(sequence.positions.format(after));
  }

  /** Returns the owner's first retained end after this number. */
  private findNext(after: number, owner: string): StoredEnd | undefined {
    const { sequence, archived, calls } = this.deps;
    let next = archived.history.findNextEnd(owner, after) ?? sequence.getLast(owner);
    next = Math.min(next, calls.findNextEnd(owner, after));
    for (const [number, task] of sequence.tasks)
      if (number > after && number < next && task.owner === owner) next = number;
    const entry = this.createLocator(next - 1, next)(next);
    return entry?.owner === owner ? this.read(next, entry)?.end : undefined;
  }
}
