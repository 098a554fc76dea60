/** Profiles whose short fault phase is followed by lasting faults (liveness/phase.ts). */
import { roughNetwork } from './networks.ts';
import type { Profile } from './profile.ts';

const common = {
  liveness: true,
  taskClients: 0,
  faultPhaseMs: [2000, 5000],
  recoveryMs: 120_000,
  everyMs: { crashProcess: 3000, crashMachine: 5000, partition: 3000, isolateLeader: 4000 },
  kindChance: 0.4,
  network: roughNetwork,
} as const;

export const livenessProfiles = {
  'lasting-quorum': {
    ...common,
    name: 'lasting-quorum',
    description: 'elections, writes and expiries finish in time under faults that stay',
    coords: [3, 3, 5],
    masters: 0,
    agents: 0,
    znodeClients: 1,
  },
  'lasting-cluster': {
    ...common,
    name: 'lasting-cluster',
    description: 'tasks start in time under faults that stay',
    coords: [3],
    masters: 2,
    agents: 2,
    znodeClients: 0,
  },
} satisfies Record<string, Profile>;
