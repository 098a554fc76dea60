/** Profiles whose runs are long enough for a missing route to cost tasks and sessions. */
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
} satisfies Record<string, Profile>;
