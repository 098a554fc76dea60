/**
 * Draws the timings and limits of a run, as FoundationDB's BUGGIFY does. Small limits make a run of
 * seconds reach what takes a real cluster hours, and other timings change which timer fires first.
 * Every combination of the listed values and the defaults must be a valid configuration.
 */
import type { AgentTiming } from '#actors/agent/model/options.ts';
import type { CoordLimits } from '#actors/coord/config/limits.ts';
import type { CoordTiming } from '#actors/coord/config/timing.ts';
import type { MasterLimits, MasterTiming } from '#actors/master/config/options.ts';
import { OWN_PAYLOAD_BYTES, PAYLOAD_BYTES_MIN } from '#protocol/nats/payload-sizes.ts';
import type { SeededRandom } from '../core/random.ts';
import { NETWORK_ACCOUNT } from '../processes/host-faults.ts';
import type { Tuning } from '../world/world.ts';
import { type Profile, toleratesDelays } from './profile.ts';

type Choices<Settings> = { readonly [Name in keyof Settings]?: readonly Settings[Name][] };

const PAYLOAD_LIMITS = [PAYLOAD_BYTES_MIN, PAYLOAD_BYTES_MIN, OWN_PAYLOAD_BYTES, 8 * 1024 ** 2];

/** Always drawn, because no run would reach a snapshot with the defaults. */
const storageLimits: Choices<CoordLimits> = {
  segmentBytes: [2000, 20_000, 1_000_000],
  preallocateBytes: [3000],
  snapshotSlots: [10, 50, 200, 100_000],
  snapshotChunkBytes: [100, 2000, 256 * 1024],
  keptSlots: [1, 20, 4096],
  memoryBytes: [2048],
};

/** Profiles that test only masters and agents avoid the cost of very frequent snapshots. */
const cheapStorageLimits: Choices<CoordLimits> = { snapshotSlots: [150], keptSlots: [10] };

const batchingLimits: Choices<CoordLimits> = {
  slotsInFlight: [1, 2, 4, 8],
  slotsBeforeBatching: [1, 2, 64],
  fullBatchOperations: [1, 4],
  concurrentWritersMin: [2],
};

/** Tiny slices pause within ordinary requests, which is too expensive beside masters. */
const sliceLimits: Choices<CoordLimits> = { workSliceUs: [3, 3, 30] };

const coordTiming: Choices<CoordTiming> = {
  heartbeatMs: [80],
  electionTimeoutMs: [300, 700],
  resendMs: [60, 500],
  // At most `quiesceAfterMs`.
  commitIndexLingerMs: [5, 50],
  quiesceAfterMs: [300, 2000],
  reportLingerMs: [1, 40],
  shutdownTimeoutMs: [50],
  snapshotPauseMs: [20],
  transferTimeoutMs: [10, 300],
  containerCheckIntervalMs: [200, 1000],
  groupCommitLingerMs: [1, 20],
};

const masterTiming: Choices<MasterTiming> = {
  sessionTimeoutMs: [2000, 4000],
  tickMs: [100],
  resendMs: [300, 1000],
  standbyScanMs: [700, 20_000],
};

const masterLimits: Choices<MasterLimits> = {
  sliceWorkMax: [1, 4],
  multiOperationsMax: [3, 6],
};

/** Drawn together, because a fault must outlast two of them before a master gives up an attempt. */
const agentLossTiming: Choices<MasterTiming> = {
  // At least twice `pingIntervalMs`.
  pingTimeoutMs: [2000, 2000, 3000],
  agentRemoveTimeoutMs: [500, 1500, 4000],
  removalIntervalMs: [1000],
  agentReregisterTimeoutMs: [3000, 6000],
};

const agentTiming: Choices<AgentTiming> = {
  registrationBackoffMinMs: [20, 500],
  registrationBackoffMaxMs: [1000],
  updateLingerMs: [1, 200],
  updateRetryMinMs: [250, 2000],
  updateRetryMaxMs: [4000],
  stopAcknowledgeMs: [100],
  journalCompactBytes: [2000, 20_000],
  // Also gives the agents a health check.
  healthIntervalMs: [500, 2000],
};

export function drawTuning(random: SeededRandom, profile: Profile): Tuning {
  // The documented bounds hold for the default settings.
  if (profile.liveness) return {};
  const chance = random.pick([0, 0.3, 0.6, 0.9]);
  // Checkers that measure delays assume the default timings.
  const timingChance = toleratesDelays(profile) ? chance : 0;
  const testsQuorum = profile.masters === 0 || profile.znodeClients > 0;
  return {
    // A coord then splits even a write of moderate size into parts.
    ...(profile.masters === 0 &&
      random.fork('payload').chance(0.3) && { maxPayloadBytes: 96 * 1024 }),
    ...(profile.masters > 0 && { maxPayloadBytes: random.fork('payload').pick(PAYLOAD_LIMITS) }),
    // Services have accounts of their own.
    ...(profile.taskClients > 0 &&
      !profile.services &&
      random.fork('account').chance(0.8) && { ownerAccount: NETWORK_ACCOUNT }),
    coordLimits: {
      ...draw(random, testsQuorum ? storageLimits : cheapStorageLimits, 1),
      ...draw(random, batchingLimits, chance),
      ...draw(random, sliceLimits, profile.masters === 0 ? 0.5 : 0),
      ...profile.coordLimits,
    },
    coordTiming: draw(random.fork('coord'), coordTiming, timingChance),
    masterTiming: {
      ...draw(random.fork('master'), masterTiming, timingChance),
      ...draw(random, agentLossTiming, timingChance > 0 ? 1 : 0),
      // The default would outlast every run.
      repeatableUnreachableTimeoutMs: random.fork('repeatable').pick([0, 0, 3000, 8000]),
      // Without the operator's setting, the other batch tasks wait until their agent returns.
      ...draw<MasterTiming>(random, { batchUnreachableTimeoutMs: [0, 0, 3000, 8000] }, 0.4),
      ...profile.masterTiming,
    },
    masterLimits: {
      ...draw(random.fork('master'), masterLimits, timingChance),
      ...profile.masterLimits,
    },
    agentTiming: draw(random.fork('agent'), agentTiming, timingChance),
  };
}

/** Each setting gets one of its choices with probability `chance`, or else keeps its default. */
function draw<Settings>(
  random: SeededRandom,
  choices: Choices<Settings>,
  chance: number,
): Partial<Settings> {
  const drawn: Partial<Settings> = {};
  for (const name of Object.keys(choices) as (keyof Settings & string)[]) {
    const own = random.fork(name);
    if (own.chance(chance)) drawn[name] = own.pick(choices[name]!);
  }
  return drawn;
}
