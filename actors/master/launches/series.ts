/**
 * A series is a set of launches that run one after another in one allocation (decision 66). One
 * active launch holds the allocation, and passes it on when it ends. That need not be the one that
 * the agent is running: it only matters that the allocation outlasts them all.
 */
import { getTimeLimitMs, type Launch } from '../model/launch.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';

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
export function passOnAllocations(ledger: Ledger, from: Launch, to: Launch, atMs: number): void {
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
  for (const allocation of to.allocations)
    ledger.setRunTime(allocation, atMs, getTimeLimitMs(to.info));
}
