/** Refuses the data of an unsupported release, before `mesozoo up` starts or writes anything. */
import { readFileSync } from 'node:fs';
import { decodeIdentity, IDENTITY_FILE } from '#actors/coord/log/identity.ts';
import { isOlderMinorRelease, OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import type { DataDirectory } from '../config/data-directory.ts';

/**
 * Rejects with UNSUPPORTED_FORMAT. `cluster.json` does not always tell the cluster version: a restore
 * writes its own release there, even if the backup is of the release before. The coords would refuse
 * such data themselves, but by then NATS and the agents would have written to the directory.
 */
export async function assertSupportedData(data: DataDirectory): Promise<void> {
  // This refuses a `cluster.json` of any unsupported release.
  if (data.readCluster() === undefined) return;
  for (const member of data.readCoords().present) {
    if (!hasOldIdentity(data, member)) continue;
    // The snapshot may have a later version than the identity. Its reader is loaded only here,
    // because the supervisor would keep it in memory.
    const { openCoord } = await import('./coord-files.ts');
    openCoord(data, member);
  }
}

/** The coord itself repairs or reports an identity that is missing, damaged or too new. */
function hasOldIdentity(data: DataDirectory, member: number): boolean {
  const path = data.resolve(`coord-${member}/state/${IDENTITY_FILE}`);
  const found = tryRead(() => decodeIdentity(readFileSync(path)))?.clusterVersion;
  return found !== undefined && isOlderMinorRelease(found, OLDEST_CLUSTER_VERSION);
}
