/** Profiles in which users call the functions of a service. */
import { goodNetwork, lateNetwork, roughNetwork } from './networks.ts';
import type { Profile } from './profile.ts';

const common = {
  coords: [1],
  masters: 2,
  agents: 2,
  znodeClients: 0,
  taskClients: 1,
  services: 'functions',
  // Short enough for pauses and partitions to make agents unreachable, and to remove them.
  masterTiming: { pingTimeoutMs: 2000, agentRemoveTimeoutMs: 1500, agentReregisterTimeoutMs: 4000 },
  warmUpMs: 4000,
  faultPhaseMs: [5000, 10_000],
  // A worker that has crashed several times waits long for its restart.
  recoveryMs: 900_000,
} as const;

export const callProfiles = {
  calls: {
    ...common,
    name: 'calls',
    description: 'functions are called and deployed, under all kinds of faults',
    // Replication doubles the cost of a run.
    coords: [1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 3],
    everyMs: {
      crashProcess: 5000,
      crashMaster: 6000,
      crashMachine: 7000,
      crashInTurn: 5000,
      stopAgent: 6000,
      pause: 5000,
      partition: 7000,
      isolateLeader: 20_000,
      cutConnection: 4000,
      restartNats: 20_000,
      slowDisk: 8000,
      storm: 8000,
      copyAgent: 20_000,
    },
    kindChance: 0.4,
    network: (random) => (random.chance(0.2) ? lateNetwork(4000)() : roughNetwork(random)),
  },
  'call-failovers': {
    ...common,
    name: 'call-failovers',
    description: 'functions are called, while masters crash in the middle of their writes',
    masterLimits: { multiOperationsMax: 3 },
    everyMs: { crashMaster: 5000, stopMaster: 6000, crashInTurn: 5000, pause: 20_000 },
    kindChance: 0.9,
    network: goodNetwork,
  },
} satisfies Record<string, Profile>;
