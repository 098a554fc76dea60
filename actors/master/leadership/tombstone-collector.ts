/** Expires the records of removed users and gone agents, a week after anything last named them. */

import { limits } from '#protocol/core/limits.ts';
import type { BundledFramework } from '../../client/system/bundled-framework.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { TombstoneTable } from '../model/tombstones.ts';

const RETENTION_MS = 7 * 86_400_000;
const SWEEP_INTERVAL_MS = 60_000;
/** Bounds a turn. The next tick continues. */
const CHANGES_PER_SWEEP = 500;

export class TombstoneCollector {
  private readonly kernel: Kernel;
  private readonly bundled: BundledFramework;
  private sweepAtUptimeMs: number;

  constructor(kernel: Kernel, bundled: BundledFramework) {
    this.kernel = kernel;
    this.bundled = bundled;
    this.sweepAtUptimeMs = kernel.clock.uptimeMs() + SWEEP_INTERVAL_MS;
  }

  tick(): void {
    const { clock, users, maintenance } = this.kernel;
    if (clock.uptimeMs() < this.sweepAtUptimeMs) return;
    this.sweepAtUptimeMs = clock.uptimeMs() + SWEEP_INTERVAL_MS;
    this.sweep(maintenance, this.listNamedAgents(), limits.agentsInMaintenance);
    this.sweep(users, this.listNamedUsers(), limits.users);
  }

  /** Beyond `countMax` records, the oldest unused ones expire early. */
  private sweep<Name extends string>(
    table: TombstoneTable<Name>,
    references: Iterable<string>,
    countMax: number,
  ): void {
    const tombstones = table.listTombstones();
    if (tombstones.length === 0) return;
    tombstones.sort(([, a], [, b]) => (a.unusedSinceMs ?? 0) - (b.unusedSinceMs ?? 0));
    const named = new Set(references);
    const nowMs = this.kernel.trustedClock.nowMs();
    // A later time than this was stored while the clock was ahead.
    const stampMs = this.kernel.trustedClock.stampMs();
    let [count, changes] = [tombstones.length, 0];
    for (const [name, { unusedSinceMs }] of tombstones) {
      if (named.has(name)) {
        if (unusedSinceMs === undefined) continue;
        table.setUnusedSince(name, undefined);
      } else if (unusedSinceMs === undefined || unusedSinceMs > stampMs)
        table.setUnusedSince(name, stampMs);
      else if (nowMs - unusedSinceMs > RETENTION_MS || count > countMax) {
        table.expire(name);
        count -= 1;
      } else continue;
      if (++changes === CHANGES_PER_SWEEP) break;
    }
    if (changes === CHANGES_PER_SWEEP) this.sweepAtUptimeMs = 0;
  }

  private *listNamedUsers(): Generator<string> {
    const { frameworks, ledger, users } = this.kernel;
    yield* users.listRemovedWithSharedAccount();
    yield* this.bundled.listOwners();
    for (const [owner] of this.kernel.sources.catalog.counts.holdings()) yield owner;
    for (const { owner } of frameworks.all()) yield owner;
    for (const { owner } of ledger.reservations.allVolumes()) yield owner;
  }

  private *listNamedAgents(): Generator<string> {
    const { maintenance, hosts, ledger, clock } = this.kernel;
    yield* this.bundled.listServiceAgents();
    for (const { agentId } of ledger.reservations.listLostVolumes()) yield agentId;
    // An agent that still runs, or that a host would start again, would return to the cluster.
    for (const [agentId, atMs] of maintenance.rejectedAtMs)
      if (clock.monotonicMs() - atMs < SWEEP_INTERVAL_MS) yield agentId;
    for (const [agentId] of maintenance.all()) if (hosts.findAgent(agentId)) yield agentId;
  }
}
