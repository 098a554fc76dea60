/**
 * Profiles whose faults mostly spare the master. A failover stops all work for seconds; without one, the
 * other nodes can fail far more often, and are busy when they do.
 */
import { goodNetwork, lateNetwork, roughNetwork } from './networks.ts';
import type { Profile } from './profile.ts';

export const targetedProfiles = {
  agents: {
    name: 'agents',
    description: 'busy agents under all kinds of faults, beside a master that stays',
    coords: [1],
    masters: 1,
    agents: 5,
    znodeClients: 0,
    taskClients: 3,
    target: 'agent',
    masterTiming: { pingTimeoutMs: 2000, agentRemoveTimeoutMs: 1000, removalIntervalMs: 1000 },
    faultPhaseMs: [10_000, 14_000],
    recoveryMs: 120_000,
    everyMs: {
      crashProcess: 5000,
      crashMachine: 5000,
      crashInTurn: 3000,
      stopAgent: 700,
      pause: 8000,
      pauseInSync: 2000,
      isolateNode: 4000,
      cutConnection: 700,
      slowDisk: 3000,
      failDisk: 2000,
    },
    kindChance: 0.6,
    network: (random) =>
      random.chance(0.5)
        ? { ...lateNetwork(4000)(), repeatChance: 0.4, lossChance: random.pick([0, 0.2]) }
        : roughNetwork(random),
  },
  poison: {
    name: 'poison',
    description: 'some tasks crash every host on which they run',
    coords: [1],
    masters: 2,
    agents: 3,
    znodeClients: 0,
    taskClients: 1,
    masterTiming: { pingTimeoutMs: 2000, agentRemoveTimeoutMs: 1000, removalIntervalMs: 1000 },
    faultPhaseMs: [16_000, 22_000],
    recoveryMs: 120_000,
    everyMs: { poisonTask: 700, stopAgent: 10_000, crashMaster: 15_000 },
    kindChance: 1,
    network: goodNetwork,
  },
  schedulers: {
    name: 'schedulers',
    description: 'the instances of a framework crash and reconnect, beside a master that stays',
    coords: [1],
    masters: 1,
    agents: 3,
    znodeClients: 0,
    taskClients: 1,
    framework: true,
    target: 'client',
    faultPhaseMs: [14_000, 20_000],
    recoveryMs: 120_000,
    everyMs: { crashClient: 5000, pause: 8000, cutConnection: 3000 },
    kindChance: 0.5,
    network: roughNetwork,
  },
} satisfies Record<string, Profile>;
