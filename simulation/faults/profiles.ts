/** All profiles by name. */
import { agentProfiles } from './agent-profiles.ts';
import { clusterProfiles } from './cluster-profiles.ts';
import { lendingProfiles } from './lending-profiles.ts';
import { livenessProfiles } from './liveness-profiles.ts';
import type { Profile, ProfileName } from './profile.ts';
import { quorumProfiles } from './quorum-profiles.ts';
import { routeProfiles } from './route-profiles.ts';

export const profiles: Readonly<Record<ProfileName, Profile>> = {
  ...quorumProfiles,
  ...clusterProfiles,
  ...lendingProfiles,
  ...routeProfiles,
  ...agentProfiles,
  ...livenessProfiles,
};

export const profileNames = Object.keys(profiles) as readonly ProfileName[];
