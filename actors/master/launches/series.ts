/**
 * A series is a set of launches that run one after another in one allocation (decision 66). One
 * active launch holds the allocation, and passes it on when it ends. That need not be the one that
 * the agent is running: it only matters that the allocation outlasts them all.
 */
import type { Launch } from '../model/launch.ts';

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
