/**
 * Paxos under random faults: messages are lost, duplicated and delayed; members crash, and lose
 * unsynced records or their whole disk; members are added, removed, replaced and made observers.
 * Each slot must always have one value, and once the faults stop, everything proposed to the leader
 * must be decided everywhere. The seed in the test's name reproduces a run.
 */
import { describe, expect, test } from 'vitest';
import { callWithMutant } from '#simulation/mutants/call.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { isMember } from './model/quorum.ts';
import { Cluster, firstSeedThatFails, NO_FAULTS } from './testing/random-cluster.ts';

describe.each([
  { count: 3, spare: 0 },
  { count: 5, spare: 0 },
  { count: 3, spare: 2 },
  { count: 4, spare: 1 },
])('$count members and $spare spare ones', ({ count, spare }) => {
  test.each(
    Array.from(
      { length: Number(process.env.PAXOS_SEEDS ?? scaleRuns(10)) },
      (_, index) => count * 1000 + spare * 100 + index,
    ),
  )('agree under faults and make progress afterwards, seed %i', (seed) => {
    const cluster = new Cluster(count, spare, seed);
    const { loss, repeat } = [
      { loss: 0.02, repeat: 0.02 },
      { loss: 0.15, repeat: 0.1 },
      { loss: 0.4, repeat: 0.3 },
    ][seed % 3]!;
    const wipe = seed % 2 === 1;
    cluster.run(8_000, {
      loss,
      repeat,
      crash: 0.004,
      partition: 0.005,
      delayMs: 400,
      save: 0.6,
      wipe,
      snapshots: true,
      reconfigure: spare === 0 ? 0 : 0.1,
      transferLeadership: 0.02,
    });
    cluster.startAll();
    cluster.run(6_000, NO_FAULTS);

    const leader = cluster.leader();
    expect(leader).toBeDefined();
    expect(cluster.proposed).toBeGreaterThan(50);
    expect(cluster.confirmed).toBeGreaterThan(0);
    const before = leader!.core.status().decidedUpTo;
    cluster.transferLeadership(leader!);
    // A sole voter must wait out its election backoff.
    cluster.run(3_000, NO_FAULTS);
    for (const member of cluster.members) {
      const { decidedUpTo, role } = member.core.status();
      expect(decidedUpTo, `member ${member.id}`).toBeGreaterThanOrEqual(before);
      const counts = isMember(leader!.core.status().configuration, member.id);
      const isKnown = member.core.status().configuration.members.length > 0;
      expect(counts ? ['following', 'leading'] : [isKnown ? 'observing' : 'catchingUp']).toContain(
        role,
      );
    }
    if (spare > 0) expect(cluster.reconfigured).toBeGreaterThan(0);
    expect(leader!.core.status().decidedUpTo).toBeGreaterThan(before);
  });
});

/**
 * Each mutant must appear within this many seeds, and that seed must pass without it. A promise
 * sent before its sync matters only in the milliseconds before a crash; the model checker finds
 * that one. Skipping the new members' promises matters only if the network splits just then;
 * scenario 20 shows that one.
 */
const SEEDS_MAX = 3000;

describe('a mutant appears under random faults', () => {
  const module = new URL('./testing/random-cluster.ts', import.meta.url);

  test.each([0, 1])('and nothing fails without one, with %i observers', (observers) => {
    expect(firstSeedThatFails(observers, 1, scaleRuns(250))).toBeUndefined();
  });

  // The search begins at the seed that last found the mutant. A change that shifts the seeds only
  // makes it longer.
  test.each<[mutant: string, observers: number, knownSeed: number]>([
    ['majority-counted-wrong', 0, 2],
    ['ballots-not-compared', 0, 8],
    ['commit-index-under-another-ballot', 0, 69],
    ['promise-leaves-out-accepted-slot', 0, 44],
    ['wiped-disk-votes', 1, 614],
    ['observer-votes', 1, 46],
  ])('%s', async (mutant, observers, knownSeed) => {
    const search = (from: number, to: number) =>
      callWithMutant(mutant, module, firstSeedThatFails, observers, from, to);
    const seed = (await search(knownSeed, SEEDS_MAX)) ?? (await search(1, knownSeed));
    console.log(`${mutant}: found with seed ${seed}`);
    expect(seed).toBeDefined();
    expect(firstSeedThatFails(observers, seed!, seed!)).toBeUndefined();
  });
});
