/** All profiles by name. */

import { callProfiles } from './call-profiles.ts';
import { clusterProfiles } from './cluster-profiles.ts';
import { lendingProfiles } from './lending-profiles.ts';
import { livenessProfiles } from './liveness-profiles.ts';
import type { Profile, ProfileName } from './profile.ts';
import { quorumProfiles } from './quorum-profiles.ts';
import { routeProfiles } from './route-profiles.ts';
import { targetedProfiles } from './targeted-profiles.ts';

export const profiles: Readonly<Record<ProfileName, Profile>> = {
  ...quorumProfiles,
  ...clusterProfiles,
  ...callProfiles,
  ...lendingProfiles,
  ...routeProfiles,
  ...targetedProfiles,
  ...livenessProfiles,
};

export const profileNames = Object.keys(profiles) as readonly ProfileName[];
