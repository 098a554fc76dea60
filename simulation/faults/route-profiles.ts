/** Profiles with long runs: a missing route costs tasks and sessions, or a problem is posted. */
import { goodNetwork, roughNetwork } from './networks.ts';
import type { Profile } from './profile.ts';

export const routeProfiles = {
  routes: {
    name: 'routes',
    description: 'routes between NATS servers are cut for long, and single servers stop',
    coords: [1, 3],
    masters: 3,
    agents: 4,
    znodeClients: 0,
    taskClients: 1,
    faultPhaseMs: [40_000, 60_000],
    recoveryMs: 120_000,
    everyMs: { cutRoute: 10_000, stopNatsServer: 40_000, crashMaster: 30_000 },
    kindChance: 0.9,
    network: (random) => (random.chance(0.5) ? goodNetwork() : roughNetwork(random)),
  },
  alerts: {
    name: 'alerts',
    description: 'problems are posted to a faulty webhook while masters fail',
    coords: [1, 3],
    masters: 2,
    agents: 0,
    znodeClients: 0,
    taskClients: 0,
    alerts: true,
    masterTiming: { batchUnreachableTimeoutMs: undefined },
    faultPhaseMs: [30_000, 120_000],
    recoveryMs: 900_000,
    everyMs: {
      crashMaster: 90_000,
      stopMaster: 120_000,
      pause: 60_000,
      partition: 60_000,
      restartNats: 120_000,
    },
    kindChance: 0.7,
    network: goodNetwork,
  },
} satisfies Record<string, Profile>;
