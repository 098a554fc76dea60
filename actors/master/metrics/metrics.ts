/**
 * The metrics of the cluster: at this moment, and on average over the last minute and hour.
 *
 * Who has what is looked at once a second, in large clusters more seldom; nobody keeps a second sum of it. Of the time before its election a leader
 * knows what tasks held that the tree still has: agents are taken to have been those of now.
 */

import type { Metrics, Ratios } from '../../../protocol/cluster/cluster-api.ts';
import type { Minute } from '../../../protocol/cluster/overview-api.ts';
import { rolesDownTo } from '../../../protocol/cluster/role-names.ts';
import { limits } from '../../../protocol/core/limits.ts';
import {
  add,
  dominantShare,
  type Quantities,
  quantitiesOf,
  type Tally,
} from '../../../protocol/resources/quantities.ts';
import type { Resources } from '../../../protocol/resources/resources.ts';
import type { Clock } from '../../ports/actor.ts';
import { addTo, RecentSums, type Span, type Sums, times } from '../../shared/recent-sums.ts';
import type { BundledFramework, PastHolding } from '../../shared/scheduler/bundled.ts';
import { ratiosOf, type Whole } from './ratios.ts';
import { ALL, type Kind, nameOf, presentUse, type UseDeps } from './use.ts';

const MINUTE_MS = 60_000;
const LOOK_MS = 1_000;
/** And so much later for each agent and offer: a look costs a microsecond or two for each. */
const LOOK_LATER_MS = 0.2;
/** A step that is so much longer is one in which this process stood still. */
const STOOD_STILL_MS = 2_000;

export interface MetricsDeps extends UseDeps {
  readonly clock: Clock;
}

export interface Report {
  readonly metrics: Metrics;
  /** At this moment, with the names of use.ts: of the roles that the metrics tell of, and others. */
  readonly use: Sums;
}

interface Told {
  readonly sums: Sums;
  readonly whole: Whole;
}

export class ClusterMetrics {
  private readonly deps: MetricsDeps;
  private readonly recent = new RecentSums();
  private readonly beganAtMs: number;
  /** Wall time of the first that is known. */
  private knownSinceMs: number;
  /** Monotonic. */
  private lookedAtMs: number;

  constructor(deps: MetricsDeps) {
    this.deps = deps;
    this.beganAtMs = deps.clock.wallMs();
    this.knownSinceMs = this.beganAtMs;
    this.lookedAtMs = deps.clock.monotonicMs();
  }

  /** What was held before this leader began. */
  past(holdings: Iterable<PastHolding>): void {
    const held = new Map<Resources, Quantities>();
    const stretchOf = ({ resources, fromMs, toMs }: PastHolding) => {
      if (!held.has(resources)) held.set(resources, named('held', quantitiesOf(resources)));
      this.knownSinceMs = Math.min(this.knownSinceMs, fromMs);
      return { perSecond: held.get(resources)!, fromMs, toMs };
    };
    for (const [role, ofRole] of Map.groupBy(holdings, ({ role }) => role))
      this.recent.addStretches([ALL, ...rolesDownTo(role)], ofRole.map(stretchOf), this.beganAtMs);
  }

  tick(): void {
    const { clock, agents, offers } = this.deps;
    const nowMs = clock.monotonicMs();
    const sinceMs = nowMs - this.lookedAtMs;
    const pauseMs = LOOK_MS + LOOK_LATER_MS * (agents.size + offers.size);
    if (sinceMs < pauseMs) return;
    this.lookedAtMs = nowMs;
    const seconds = Math.min(sinceMs, pauseMs + STOOD_STILL_MS) / 1000;
    const wallMs = clock.wallMs();
    for (const [role, use] of presentUse(this.deps))
      this.recent.add(role, times(use, seconds), wallMs, wallMs);
  }

  report(tasks: BundledFramework): Report {
    const use = presentUse(this.deps);
    const total = resourcesOf('total', use.get(ALL));
    const now: Told = {
      sums: together(use, tasks.outcomes()),
      whole: { total, seen: total },
    };
    const lastMinute = this.over('lastMinute', total, tasks);
    const lastHour = this.over('lastHour', total, tasks);
    const ratios = (role: string) => ({
      ...told(now, role),
      lastMinute: told(lastMinute, role),
      lastHour: told(lastHour, role),
    });
    const names = new Set([now, lastMinute, lastHour].flatMap(({ sums }) => [...sums.keys()]));
    names.delete(ALL);
    const roles = thoseThatHoldMost([...names], use, total);
    const metrics: Metrics = {
      ...ratios(ALL),
      ...tasks.metrics(),
      roles: Object.fromEntries(roles.map((role) => [role, ratios(role)])),
      rolesLeftOut: names.size - roles.length,
    };
    return { metrics, use };
  }

  /** Of all roles together. */
  minutes(tasks: BundledFramework): readonly Minute[] {
    const nowMs = this.deps.clock.wallMs();
    const beginningMs = this.recent.beginningOf('lastHour', nowMs);
    const outcomes = tasks.outcomesByMinute();
    return this.recent.minutes(nowMs).map((sums, index) => {
      const atMs = beginningMs + index * MINUTE_MS;
      const use = sums.get(ALL);
      const seen = resourcesOf('total', use);
      const beforeMs =
        Math.min(atMs + MINUTE_MS, this.beganAtMs) - Math.max(atMs, this.knownSinceMs);
      const total = times(this.deps.ledger.roles.whole, Math.max(0, beforeMs) / 1000);
      add(total, seen);
      const { finished = 0, failed = 0 } = outcomes[index]!;
      return {
        atMs,
        finished,
        failed,
        ...ratiosOf({ ...use, ...outcomes[index] }, { total, seen }),
      };
    });
  }

  private over(span: Span, total: Quantities, tasks: BundledFramework): Told {
    const nowMs = this.deps.clock.wallMs();
    const use = this.recent.over(span, nowMs);
    const seen = resourcesOf('total', use.get(ALL));
    const sinceMs = Math.max(this.knownSinceMs, this.recent.beginningOf(span, nowMs));
    const before = times(total, Math.max(0, this.beganAtMs - sinceMs) / 1000);
    add(before, seen);
    return { sums: together(use, tasks.outcomes(span)), whole: { total: before, seen } };
  }
}

function told({ sums, whole }: Told, role: string): Ratios {
  return ratiosOf(sums.get(role) ?? {}, whole);
}

function thoseThatHoldMost(names: string[], use: Sums, total: Quantities): readonly string[] {
  if (names.length > limits.rolesInMetrics) {
    const shares = new Map(
      names.map((name) => [name, dominantShare(resourcesOf('held', use.get(name)), total)]),
    );
    names.sort((a, b) => shares.get(b)! - shares.get(a)!);
    names.length = limits.rolesInMetrics;
  }
  return names.sort();
}

function together(a: Sums, b: Sums): Sums {
  const sums = new Map<string, Tally>();
  for (const some of [a, b]) for (const [role, amounts] of some) addTo(sums, role, amounts);
  return sums;
}

function named(kind: Kind, quantities: Quantities): Tally {
  const tally: Tally = {};
  for (const resource in quantities) tally[nameOf(kind, resource)] = quantities[resource]!;
  return tally;
}

/** Those of one kind, by resource. */
export function resourcesOf(kind: Kind, sum: Quantities = {}): Tally {
  const prefix = nameOf(kind, '');
  const tally: Tally = {};
  for (const name in sum)
    if (name.startsWith(prefix)) tally[name.slice(prefix.length)] = sum[name]!;
  return tally;
}
