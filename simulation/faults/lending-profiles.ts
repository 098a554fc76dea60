/** The profiles in which tasks borrow idle cpus (docs/design/scheduling.md#lending). */
import { goodNetwork, roughNetwork } from './networks.ts';
import type { Profile } from './profile.ts';

const common = { coords: [1], masters: 2, znodeClients: 0, taskClients: 0, kindChance: 0.7 };

export const lendingProfiles = {
  lending: {
    ...common,
    name: 'lending',
    description:
      'revocable tasks beside a service and a guarantee, while masters and agents restart',
    agents: 3,
    lending: 'timed',
    faultPhaseMs: [30_000, 40_000],
    recoveryMs: 120_000,
    everyMs: { crashMaster: 25_000, stopAgent: 25_000 },
    network: goodNetwork,
  },
  'rough-lending': {
    ...common,
    name: 'rough-lending',
    description: 'revocable tasks, while messages are lost and every process crashes',
    agents: 3,
    lending: 'untimed',
    faultPhaseMs: [25_000, 35_000],
    recoveryMs: 180_000,
    everyMs: { crashMaster: 12_000, crashProcess: 8000, crashInTurn: 12_000, partition: 15_000 },
    network: roughNetwork,
  },
  'backfill-lending': {
    ...common,
    name: 'backfill-lending',
    description: 'the queue of the profile backfill, in which some tasks are revocable',
    agents: 4,
    backfill: 'withRevocable',
    faultPhaseMs: [15_000, 25_000],
    recoveryMs: 300_000,
    everyMs: { crashMaster: 15_000 },
    kindChance: 0.4,
    network: goodNetwork,
  },
} as const satisfies Record<string, Profile>;
