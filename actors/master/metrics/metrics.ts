/**
 * Cluster metrics: current values, and averages over the last minute and hour.
 *
 * Usage is sampled from the ledger once a second, less often in large clusters. For the time before
 * its election, a leader reconstructs allocations from the tasks that are still stored in znodes,
 * and assumes that the agents were the same as now.
 */

import type { Metrics, Ratios } from '#protocol/cluster/cluster-api.ts';
import type { Minute } from '#protocol/cluster/overview-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { MINUTE_MS } from '#protocol/core/units.ts';
import {
  add,
  dominantShare,
  type Quantities,
  type Tally,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { listRolePath } from '#protocol/resources/role-names.ts';
import type { BundledFramework, PastAllocation } from '../../client/system/bundled-framework.ts';
import type { Clock } from '../../ports/actor.ts';
import {
  addTo,
  SlidingWindowSums,
  type Sums,
  type TimeWindow,
  times,
} from '../../shared/sliding-window.ts';
import { type Capacity, computeRatios } from './ratios.ts';
import { ALL, computeUsage, type Kind, type UsageDeps, usageKey } from './usage.ts';

const SAMPLE_INTERVAL_MS = 1_000;
/**
 * The sampling interval grows by this much per agent and offer; sampling costs one or two
 * microseconds for each.
 */
const SAMPLE_MS_PER_ITEM = 0.2;
/** An interval that is this much too long means that the process was paused. */
const PAUSE_THRESHOLD_MS = 2_000;

export interface MetricsDeps extends UsageDeps {
  readonly clock: Clock;
}

export interface Report {
  readonly metrics: Metrics;
  /** Current usage by role, keyed as in usage.ts. Includes roles that `metrics` omits. */
  readonly usage: Sums;
}

interface WindowSums {
  readonly sums: Sums;
  readonly capacity: Capacity;
}

export class ClusterMetrics {
  private readonly deps: MetricsDeps;
  private readonly recent = new SlidingWindowSums();
  private readonly beganAtMs: number;
  /** The wall-clock time of the oldest known allocation. */
  private knownSinceMs: number;
  /** Monotonic time of the last sample. */
  private sampledAtMs: number;

  constructor(deps: MetricsDeps) {
    this.deps = deps;
    this.beganAtMs = deps.clock.wallMs();
    this.knownSinceMs = this.beganAtMs;
    this.sampledAtMs = deps.clock.monotonicMs();
  }

  /** Adds allocations from before this leadership. */
  addPastAllocations(allocations: Iterable<PastAllocation>): void {
    const allocated = new Map<Resources, Quantities>();
    const toInterval = ({ resources, fromMs, toMs }: PastAllocation) => {
      if (!allocated.has(resources))
        allocated.set(resources, withKind('allocated', toQuantities(resources)));
      this.knownSinceMs = Math.min(this.knownSinceMs, fromMs);
      return { perSecond: allocated.get(resources)!, fromMs, toMs };
    };
    for (const [role, ofRole] of Map.groupBy(allocations, ({ role }) => role))
      this.recent.addIntervals(
        [ALL, ...listRolePath(role)],
        ofRole.map(toInterval),
        this.beganAtMs,
      );
  }

  tick(): void {
    const { clock, agents, offers } = this.deps;
    const nowMs = clock.monotonicMs();
    const sinceMs = nowMs - this.sampledAtMs;
    const intervalMs = SAMPLE_INTERVAL_MS + SAMPLE_MS_PER_ITEM * (agents.size + offers.size);
    if (sinceMs < intervalMs) return;
    this.sampledAtMs = nowMs;
    const seconds = Math.min(sinceMs, intervalMs + PAUSE_THRESHOLD_MS) / 1000;
    const wallMs = clock.wallMs();
    for (const [role, usage] of computeUsage(this.deps))
      this.recent.add(role, times(usage, seconds), wallMs, wallMs);
  }

  report(tasks: BundledFramework): Report {
    const usage = computeUsage(this.deps);
    const total = extractKind('total', usage.get(ALL));
    const now: WindowSums = {
      sums: mergeSums(usage, tasks.metricsCollector.outcomes()),
      capacity: { total, seen: total },
    };
    const lastMinute = this.over('lastMinute', total, tasks);
    const lastHour = this.over('lastHour', total, tasks);
    const ratios = (role: string) => ({
      ...getRatios(now, role),
      lastMinute: getRatios(lastMinute, role),
      lastHour: getRatios(lastHour, role),
    });
    const names = new Set([now, lastMinute, lastHour].flatMap(({ sums }) => [...sums.keys()]));
    names.delete(ALL);
    const roles = selectLargestRoles([...names], usage, total);
    const metrics: Metrics = {
      ...ratios(ALL),
      ...tasks.metricsCollector.report(),
      roles: Object.fromEntries(roles.map((role) => [role, ratios(role)])),
      rolesLeftOut: names.size - roles.length,
    };
    return { metrics, usage: usage };
  }

  /** Returns the cluster-wide ratios for each minute of the last hour. */
  minutes(tasks: BundledFramework): readonly Minute[] {
    const nowMs = this.deps.clock.wallMs();
    const windowStartMs = this.recent.getWindowStartMs('lastHour', nowMs);
    const outcomes = tasks.metricsCollector.outcomesByMinute();
    return this.recent.minutes(nowMs).map((sums, index) => {
      const atMs = windowStartMs + index * MINUTE_MS;
      const usage = sums.get(ALL);
      const seen = extractKind('total', usage);
      const beforeMs =
        Math.min(atMs + MINUTE_MS, this.beganAtMs) - Math.max(atMs, this.knownSinceMs);
      const total = times(this.deps.ledger.roles.clusterTotal, Math.max(0, beforeMs) / 1000);
      add(total, seen);
      const { finished = 0, failed = 0 } = outcomes[index]!;
      return {
        atMs,
        finished,
        failed,
        ...computeRatios({ ...usage, ...outcomes[index] }, { total, seen }),
      };
    });
  }

  private over(span: TimeWindow, total: Quantities, tasks: BundledFramework): WindowSums {
    const nowMs = this.deps.clock.wallMs();
    const usage = this.recent.over(span, nowMs);
    const seen = extractKind('total', usage.get(ALL));
    const sinceMs = Math.max(this.knownSinceMs, this.recent.getWindowStartMs(span, nowMs));
    const before = times(total, Math.max(0, this.beganAtMs - sinceMs) / 1000);
    add(before, seen);
    return {
      sums: mergeSums(usage, tasks.metricsCollector.outcomes(span)),
      capacity: { total: before, seen },
    };
  }
}

function getRatios({ sums, capacity }: WindowSums, role: string): Ratios {
  return computeRatios(sums.get(role) ?? {}, capacity);
}

function selectLargestRoles(names: string[], usage: Sums, total: Quantities): readonly string[] {
  if (names.length > limits.rolesInMetrics) {
    const shares = new Map(
      names.map((name) => [name, dominantShare(extractKind('allocated', usage.get(name)), total)]),
    );
    names.sort((a, b) => shares.get(b)! - shares.get(a)!);
    names.length = limits.rolesInMetrics;
  }
  return names.sort();
}

function mergeSums(a: Sums, b: Sums): Sums {
  const sums = new Map<string, Tally>();
  for (const some of [a, b]) for (const [role, amounts] of some) addTo(sums, role, amounts);
  return sums;
}

function withKind(kind: Kind, quantities: Quantities): Tally {
  const tally: Tally = {};
  for (const resource in quantities) tally[usageKey(kind, resource)] = quantities[resource]!;
  return tally;
}

/** Extracts the amounts of one kind, keyed by resource name. */
export function extractKind(kind: Kind, sum: Quantities = {}): Tally {
  const prefix = usageKey(kind, '');
  const tally: Tally = {};
  for (const name in sum)
    if (name.startsWith(prefix)) tally[name.slice(prefix.length)] = sum[name]!;
  return tally;
}
