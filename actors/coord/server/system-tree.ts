/** The znodes that mesozoo itself needs. The leader creates those that are missing. */

import type { SecretSource } from '#protocol/auth/keyring.ts';
import {
  CLUSTER_VERSION_PATTERN,
  decodeClusterVersion,
  OLDEST_CLUSTER_VERSION,
} from '#protocol/core/cluster-version.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { taskBuckets, treePaths } from '#protocol/znodes/paths.ts';
import { systemAcl } from '../../client/system-acl.ts';
import { superIdentity } from '../api/access/identities.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';

const NO_DATA = new Uint8Array(0);

/** Parents before children. */
const SYSTEM_PATHS: readonly string[] = [
  treePaths.masters,
  treePaths.root,
  treePaths.agents,
  treePaths.tasks,
  ...taskBuckets.map((bucket) => `${treePaths.tasks}/${bucket}`),
  treePaths.frameworks,
];

/** Returns the version that this member has applied, or the oldest before the system znodes exist. */
export function readClusterVersion(state: ZnodeState): string {
  if (state.exists(treePaths.root) === undefined) return OLDEST_CLUSTER_VERSION;
  const found = decodeClusterVersion(state.view(treePaths.root, [superIdentity]).data);
  // A coord must keep serving after a wrong write by hand, so that it can be corrected.
  return CLUSTER_VERSION_PATTERN.test(found) ? found : OLDEST_CLUSTER_VERSION;
}

/** Returns the operations that create the missing system znodes; empty if all exist. */
export function planSystemTree(
  state: ZnodeState,
  systemDigest: SecretSource,
  clusterVersion: string,
): ZnodeOperation[] {
  const missing = SYSTEM_PATHS.filter((path) => state.exists(path) === undefined);
  if (missing.length === 0) return [];
  const acl = systemAcl(systemDigest);
  return missing.map((path) => ({
    kind: 'create',
    path,
    data: path === treePaths.root ? new TextEncoder().encode(clusterVersion) : NO_DATA,
    acl,
    ephemeral: false,
    sequential: false,
  }));
}
