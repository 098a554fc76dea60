/**
 * Injects seeded random faults into a real cluster: it kills, pauses and partitions coords, and
 * kills nats-server. Faults overlap, so that at times no majority is available.
 */
import type { SeededRandom } from '#simulation/core/random.ts';
import { pause, type TestCluster } from '../../cluster/harness.ts';
import type { RunRecord } from '../checker/run-record.ts';

/** Kills are rarer, because the supervisor restarts a killed process with growing backoff. */
const weights = {
  'member killed': 4,
  'member paused': 6,
  'member cut off': 5,
  'member silenced': 5,
  'all members killed': 1,
  'nats-server killed': 1,
} as const;
const FIRST_AFTER_MS = 1_000;
const BETWEEN_MS = [500, 5_000] as const;
const DURATION_MS = [300, 4_000] as const;
const LEADER_CHANCE = 0.4;
/** If no leader is found within this time, a random member is used. */
const FIND_LEADER_MS = 500;

export class Faults {
  private readonly cluster: TestCluster;
  private readonly random: SeededRandom;
  private readonly record: RunRecord;
  private readonly active = new Set<Promise<void>>();

  constructor(cluster: TestCluster, random: SeededRandom, record: RunRecord) {
    this.cluster = cluster;
    this.random = random;
    this.record = record;
  }

  /** Returns when the last fault has ended. */
  async run(isOver: () => boolean): Promise<void> {
    await pause(FIRST_AFTER_MS);
    while (!isOver()) {
      await this.injectFault();
      await pause(this.random.between(...BETWEEN_MS));
    }
    await Promise.all(this.active);
  }

  private async injectFault(): Promise<void> {
    const kind = this.random.weighted(weights)!;
    // Always draw all values, so that later draws do not depend on the fault kind.
    const member = this.random.integer(1, this.members.length);
    const wantsLeader = this.random.chance(LEADER_CHANCE);
    const durationMs = this.random.between(...DURATION_MS);
    const coord = (wantsLeader && (await this.leader())) || `coord-${member}`;
    const relay = this.cluster.relays[Number(coord.split('-')[1]) - 1]!;
    this.record.count(kind);
    switch (kind) {
      case 'member killed':
        return this.cluster.signal(coord, 'SIGKILL');
      case 'member paused':
        this.cluster.signal(coord, 'SIGSTOP');
        return this.end(durationMs, () => this.cluster.signal(coord, 'SIGCONT'));
      case 'member cut off':
        relay.disconnect();
        return this.end(durationMs, () => relay.heal());
      case 'member silenced':
        relay.pauseTraffic();
        return this.end(durationMs, () => relay.heal());
      case 'all members killed':
        for (const each of this.members) this.cluster.signal(each, 'SIGKILL');
        return;
      case 'nats-server killed':
        return this.cluster.signal('nats', 'SIGKILL');
      default:
        kind satisfies never;
    }
  }

  private end(afterMs: number, end: () => void): void {
    const ended = pause(afterMs).then(() => {
      end();
      this.active.delete(ended);
    });
    this.active.add(ended);
  }

  private leader(): Promise<string | undefined> {
    return Promise.race([this.cluster.leadingCoord(), pause(FIND_LEADER_MS).then(() => undefined)]);
  }

  private get members(): readonly string[] {
    return this.cluster.zookeeperAddresses.map((_, index) => `coord-${index + 1}`);
  }
}
