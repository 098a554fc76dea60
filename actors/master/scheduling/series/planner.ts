/**
 * Forms series (docs/design/scheduling.md#series-of-short-tasks). When the policy has chosen a
 * short task, its allocation becomes a time slice for that user's next tasks of the same size,
 * which the agent runs one after another. Quotas and fair share see one allocation, and the policy
 * chooses again when the slice has ended.
 */
import { limits } from '#protocol/core/limits.ts';
import type { BackfillReservations } from '../backfill/reservations.ts';
import { attemptsPerAgentMax } from '../ledger/ledger.ts';
import type { PendingRequest, Placement } from '../placement/request.ts';
import type { ShortTasks } from './short-tasks.ts';

/** The expected duration of a series, which is how long a task that arrives meanwhile may wait. */
const SLICE_MS = 200;
const SERIES_TASKS_MAX = 64;
/**
 * While users compete. A user is also charged for the round trip between two series, so one with
 * enough waiting tasks for longer series than the others' would get more tasks for the same share.
 */
const SHARED_SERIES_TASKS_MAX = 16;

/** A pending request. The others of its group have the same user, queue, size and constraints. */
interface GroupEntry<Entry> {
  readonly request: PendingRequest;
  readonly priority: number;
  readonly group: { readonly first: Entry | undefined };
}

export interface SeriesPlannerDeps<Entry> {
  readonly reservations: BackfillReservations;
  readonly shortTasks: ShortTasks;
  /** Whether the policy lets the request start before those of other groups. */
  readonly mayGoNext: (entry: Entry) => boolean;
  /** Whether other users wait in the request's role. */
  readonly isShared: (entry: Entry) => boolean;
  /** Removes the request from its queue. */
  readonly take: (entry: Entry) => void;
}

interface Slice<Entry> {
  readonly first: Entry;
  readonly placement: Placement;
  leftMs: number;
}

export class SeriesPlanner<Entry extends GroupEntry<Entry>> {
  private readonly deps: SeriesPlannerDeps<Entry>;
  private readonly slices: Slice<Entry>[] = [];

  constructor(deps: SeriesPlannerDeps<Entry>) {
    this.deps = deps;
  }

  /** Call for each placement, before its request leaves the queue. */
  onPlaced(first: Entry, placement: Placement): void {
    const runMs = this.estimateMs(first.request);
    if (runMs === undefined) return;
    this.slices.push({ first, placement, leftMs: SLICE_MS - runMs });
  }

  /**
   * Adds at most `tasksMax` tasks to the placements since the last call. Call it when nothing more
   * fits, so that no task waits in a series beside free resources. The slices take turns, so that
   * tasks start nearly in order.
   */
  fillSlices(tasksMax: number): void {
    let left = tasksMax;
    let open = this.slices.splice(0);
    while (open.length > 0) open = open.filter((slice) => left > 0 && this.extend(slice) && left--);
  }

  /** Returns whether the next task of the group has joined the series. */
  private extend(slice: Slice<Entry>): boolean {
    const { first, placement } = slice;
    const { reservations, mayGoNext, isShared, take } = this.deps;
    const next = first.group.first;
    if (next?.priority !== first.priority) return false;
    const runMs = this.estimateMs(next.request);
    if (runMs === undefined || runMs > slice.leftMs || !mayGoNext(next)) return false;
    // The agent accepts a bounded number of attempts, and each of its allocations may be a series.
    const lengthMax = Math.min(
      attemptsPerAgentMax / placement.allocation.pool.attempts,
      isShared(next) ? SHARED_SERIES_TASKS_MAX : SERIES_TASKS_MAX,
    );
    if ((placement.prefetched?.length ?? 0) + 2 > lengthMax) return false;
    const waiting = reservations.listDueAfter(placement.allocation, next.request);
    if (!waiting.every((one) => reservations.endsBefore(one, next.request, limits.seriesWaitMs)))
      return false;
    take(next);
    placement.prefetched ??= [];
    placement.prefetched.push(next.request);
    slice.leftMs -= runMs;
    return true;
  }

  private estimateMs(request: PendingRequest): number | undefined {
    return request.mayPrefetch ? this.deps.shortTasks.estimateMs(request) : undefined;
  }
}
