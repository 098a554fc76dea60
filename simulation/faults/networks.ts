/** The network conditions that profiles choose from. */

import type { SeededRandom } from '../core/random.ts';
import { GOOD_NETWORK, type NetworkSettings } from '../network/settings.ts';

export const goodNetwork = () => GOOD_NETWORK;

/** Draws network conditions between almost perfect and bad. */
export function roughNetwork(random: SeededRandom): NetworkSettings {
  const badness = random.next() ** 2;
  return {
    latencyUs: [50, random.between(300, 300 + 5000 * badness)],
    spikeChance: random.chance(0.5) ? 0.02 * badness : 0,
    spikeUs: [1000, 100_000],
    lossChance: random.chance(0.6) ? 0.1 * badness : 0,
    repeatChance: random.chance(0.5) ? 0.1 * badness : 0,
    disorderChance: random.chance(0.5) ? 0.2 * badness : 0,
    disorderUs: [0, random.between(1000, 200_000)],
    requestLossChance: random.chance(0.4) ? 0.05 * badness : 0,
    requestRepeatChance: random.chance(0.4) ? 0.05 * badness : 0,
    offlineLossChance: random.next(),
    deathNoticeChance: GOOD_NETWORK.deathNoticeChance,
  };
}

/** Reorders and duplicates messages between actors, and delays some by up to `lateMs`. */
export const lateNetwork = (lateMs: number) => (): NetworkSettings => ({
  ...GOOD_NETWORK,
  disorderChance: 0.15,
  disorderUs: [0, lateMs * 1000],
  repeatChance: 0.1,
});
