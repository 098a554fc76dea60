/**
 * Exhaustive model checking of small clusters; prints the number of states. Only the long form searches
 * `largeWorlds` to their end. `EXPLORE=long` adds still larger ones (minutes, and more than a
 * gigabyte of memory).
 */
import { describe, expect, test } from 'vitest';
import { callWithMutant } from '#simulation/mutants/call.ts';
import { isLong } from '#tests/long-form.ts';
import { explore } from './testing/explore.ts';
import type { World } from './testing/explore-state.ts';

const small: World = {
  members: 3,
  candidates: 2,
  campaignsMax: 2,
  proposalsMax: 2,
  crashesMax: 0,
  beatsMax: 0,
  fetches: false,
  savesTakeTime: false,
  statesMax: 5_000_000,
};

const worlds: readonly (readonly [string, Partial<World>])[] = [
  ['two slots, two candidates', {}],
  ['one slot, two candidates, a heartbeat', { proposalsMax: 1, beatsMax: 1 }],
  ['one slot, three campaigns, fetches', { campaignsMax: 3, proposalsMax: 1, fetches: true }],
  [
    'one slot, saves that take time, a crash at any moment',
    { proposalsMax: 1, crashesMax: 1, savesTakeTime: true },
  ],
  [
    'two slots of two members and an observer, a crash at any moment',
    { members: 2, observers: 1, crashesMax: 1 },
  ],
];
const largeWorlds: typeof worlds = [
  // With two members both are needed, so counting an observer would change no majority. With three
  // it would.
  ['two slots of three members and an observer', { observers: 1 }],
];
const longWorlds: typeof worlds = [
  ['two slots, two candidates, fetches', { fetches: true }],
  ['two slots, a crash at any moment', { crashesMax: 1 }],
  [
    'one slot, saves that take time, two crashes',
    { proposalsMax: 1, crashesMax: 2, savesTakeTime: true },
  ],
  ['three slots', { proposalsMax: 3 }],
];

describe('every order of messages, losses and crashes decides one value per slot', () => {
  test.each([
    ...worlds,
    ...(isLong ? largeWorlds : []),
    ...(process.env.EXPLORE === 'long' ? longWorlds : []),
  ])('%s', (name, world) => {
    const result = explore({ ...small, ...world });
    console.log(`${name}: ${result.states} states, ${result.steps} steps`);
    expect(result.violation).toBeUndefined();
    expect(result.isComplete).toBe(true);
    expect(result.decidedWorlds).toBeGreaterThan(0);
  });

  const boundedWorlds: typeof worlds = [
    ['three slots', { proposalsMax: 3 }],
    ...(isLong ? [] : largeWorlds),
  ];
  test.each(boundedWorlds)('%s, within the first 40,000 states', (name, world) => {
    const result = explore({ ...small, ...world, statesMax: 40_000 });
    console.log(`${name}, bounded: ${result.states} states, ${result.steps} steps`);
    expect(result.violation).toBeUndefined();
    expect(result.decidedWorlds).toBeGreaterThan(0);
  });
});

const twoLeaders: Partial<World> = { leases: true, candidates: [2], proposalsMax: 0 };
/** The first leader returns, with a write and an expiry that the second may not have seen. */
const threeLeaders: Partial<World> = {
  leases: true,
  candidates: [2, 1],
  partners: [3, 3, 1],
  proposalsMax: 1,
};
const leaseWorlds: typeof worlds = [
  ['two leaders', twoLeaders],
  ['three leaders', threeLeaders],
];
const longLeaseWorlds: typeof worlds = [
  ['two leaders and a write', { ...twoLeaders, proposalsMax: 1 }],
  ['two leaders and a crash', { ...twoLeaders, crashesMax: 1 }],
  ['three different leaders', { ...threeLeaders, candidates: [2, 3] }],
];

describe('no order of messages ends a session during its lease', () => {
  test.each([...leaseWorlds, ...(process.env.EXPLORE === 'long' ? longLeaseWorlds : [])])(
    '%s',
    (name, world) => {
      const result = explore({ ...small, ...world });
      console.log(`${name}: ${result.states} states, ${result.steps} steps`);
      expect(result.violation).toBeUndefined();
      expect(result.isComplete).toBe(true);
      expect(result.contestedLeases).toBeGreaterThan(0);
    },
  );
});

describe('a mutant is found', () => {
  const module = new URL('./testing/explore.ts', import.meta.url);
  const crashing: Partial<World> = { candidates: 1, crashesMax: 1, savesTakeTime: true };
  test.each<[string, Partial<World>]>([
    ['promise-before-sync', crashing],
    ['majority-counted-wrong', {}],
    ['ballots-not-compared', {}],
    ['commit-index-under-another-ballot', { beatsMax: 1 }],
    ['promise-leaves-out-accepted-slot', {}],
    ['observer-votes', { observers: 1 }],
    ['expiring-session-confirmed', twoLeaders],
    ['ended-session-confirmed', twoLeaders],
    ['confirmation-before-fence', twoLeaders],
    ['no-fence-after-election', threeLeaders],
    ['older-ballots-not-skipped', threeLeaders],
  ])('%s', async (mutant, world) => {
    const result = await callWithMutant(mutant, module, explore, { ...small, ...world });
    console.log(`${mutant}: found after ${result.states} states: ${result.violation?.message}`);
    expect(result.violation?.trace.length).toBeGreaterThan(0);
  });
});
