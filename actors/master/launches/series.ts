/**
 * A series is a set of launches that run one after another in one allocation
 * (docs/design/scheduling.md#series-of-short-tasks). One active launch holds the allocation, and
 * passes it on when it ends. That need not be the one that the agent is running: it only matters
 * that the allocation outlasts them all.
 */
import { limits } from '#protocol/core/limits.ts';
import { getPlannedLimitMs, type Launch } from '../model/launch.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { ShortTasks } from '../scheduling/series/short-tasks.ts';

export function joinSeries(launch: Launch, member: Launch): void {
  member.series ??= new Set([member]);
  launch.series = member.series.add(launch);
}

/** Removes an ended launch from its series, and returns the launch that is next, if any. */
export function leaveSeries(launch: Launch): Launch | undefined {
  const { series } = launch;
  launch.series = undefined;
  series?.delete(launch);
  return series?.values().next().value;
}

/** Does nothing unless `from` holds the allocations of its series. */
export function passOnAllocations(ledger: Ledger, from: Launch, to: Launch): void {
  if (from.allocations.length === 0) return;
  to.allocations = from.allocations.map((allocation) => {
    const { account, pool, resources, attempts, kind } = allocation;
    if (kind === to.kind) return allocation;
    // The spread constraints of other tasks count allocations by their kind.
    const replacement = ledger.allocateTo(account, pool, to, resources, attempts);
    ledger.release(allocation);
    return replacement;
  });
  from.allocations = [];
}

/**
 * Tells the ledger how long the allocations of the launch or its series can last. A prefetched task
 * starts within `seriesWaitMs` or is returned, so the time limits of a series do not add up.
 */
export function updateRunTime(ledger: Ledger, launch: Launch): void {
  let holder = launch;
  let longestMs = 0;
  for (const member of launch.series ?? [launch]) {
    if (member.allocations.length > 0) holder = member;
    const waitMs = member.info.series === undefined ? 0 : limits.seriesWaitMs;
    longestMs = Math.max(longestMs, waitMs + (getPlannedLimitMs(member) ?? Infinity));
  }
  const limitMs = longestMs === Infinity ? undefined : longestMs;
  for (const allocation of holder.allocations)
    ledger.setRunTime(allocation, holder.stagedAtMs, limitMs);
}

/** Call before a launch ends. `atMs` is the time of its last status, on the agent's clock. */
export function recordRunTime(shortTasks: ShortTasks, launch: Launch, atMs: number): void {
  const { chart, series, sinceMs, framework } = launch;
  if (!framework.isBundled || launch.revocable !== undefined) return;
  if (chart.state === 'TASK_RUNNING' && sinceMs !== undefined) {
    shortTasks.record(launch, Math.max(0, atMs - sinceMs));
    return;
  }
  // The agent has returned the task. The one before it may run for hours, or be slow to start, and
  // until then others of its name must not count as short.
  const [before] = chart.state === 'TASK_STAGING' ? (series ?? []) : [];
  if (before !== undefined && before !== launch && shortTasks.estimateMs(before) !== undefined)
    shortTasks.record(before, limits.seriesWaitMs);
}
