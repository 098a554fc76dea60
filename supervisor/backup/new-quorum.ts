/**
 * Starts a quorum from a given state, in a data directory whose cluster is stopped
 * (docs/design/storage.md#starting-a-new-quorum).
 */

import { randomBytes } from 'node:crypto';
import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { systemAcl } from '#actors/client/system-acl.ts';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import { toSystemDigest } from '#protocol/auth/keyring.ts';
import { assertClusterVersion, decodeClusterVersion } from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { version } from '#runtime/process/version.ts';
import { assertNoSupervisor, findChildren, lockForSupervisor } from '../children/orphans.ts';
import { createClusterRecord, type DataDirectory, type Secrets } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { completeReplacements, isEmpty, replaceEntries } from '../config/replacement.ts';
import { ComposeVolumes } from './compose-volumes.ts';
import { writeNewCoord } from './coord-files.ts';
import { explainFileError, isDiskFull } from './file-errors.ts';

/** Keeps `mesozoo up` out while `act` runs. Throws WRONG_DATA_DIRECTORY if the cluster is running. */
export async function whileStopped<Result>(
  data: DataDirectory,
  act: () => Promise<Result>,
): Promise<Result> {
  if (data instanceof ComposeVolumes) return data.whileStopped(act);
  assertOwnAccount(data);
  assertNoSupervisor(data, 'and then try again');
  const unlock = await lockForSupervisor(data);
  try {
    const [running] = findChildren(data);
    if (running !== undefined)
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `${running.name} (process ${running.pid}) still runs from ${data.path}: stop it with "mesozoo down --data ${data.path}"`,
      );
    completeReplacements([data]);
    return await act();
  } catch (error) {
    throw isDiskFull(error) ? explainFileError(`write to ${data.path}`, error) : error;
  } finally {
    unlock();
  }
}

/** `replaceEntries` for either kind of directory. */
export const replaceData: typeof replaceEntries = (data, write) =>
  data instanceof ComposeVolumes ? data.replaceEntries(write) : replaceEntries(data, write);

/** Throws WRONG_DATA_DIRECTORY. */
export function assertEmpty(data: DataDirectory): void {
  if (data instanceof ComposeVolumes) data.assertEmpty();
  else if (!isEmpty(data))
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.path} is not empty: move it away, or use a new directory with --data DIR`,
    );
}

/** Throws WRONG_DATA_DIRECTORY if root would write files that the cluster's account cannot read. */
export function assertOwnAccount(data: DataDirectory): void {
  const path = data.exists() ? data.resolve('cluster.json') : data.path;
  const owner = statSync(path, { throwIfNoEntry: false })?.uid ?? 0;
  if (process.getuid?.() === 0 && owner !== 0)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.path} belongs to another account (uid ${owner}): run this command as that account`,
    );
}

/**
 * Writes these coords, all voters, and the files that list them. The quorum gets a new cluster id,
 * so that no disk of the old one can start in it. Pass the `clusterVersion` of an existing
 * cluster, so that an upgrade that is not finalized can still be rolled back.
 */
export async function writeQuorum(
  staging: DataDirectory,
  image: Pick<StateImage, 'zxid' | 'tree' | 'sessions'>,
  coords: number[],
  lastNumber = Math.max(...coords),
  clusterVersion = version,
): Promise<void> {
  // A tree that is imported from ZooKeeper lacks this znode. The first leading coord creates it.
  const root = image.tree.find(treePaths.root);
  if (root !== undefined) assertClusterVersion(decodeClusterVersion(root.data), 'the znode tree');
  const record = {
    ...createClusterRecord(coords),
    version: clusterVersion,
    initializedCoords: coords,
  };
  const bootstrap = { clusterId: record.clusterId, members: coords as MemberId[] };
  for (const member of bootstrap.members) await writeNewCoord(staging, bootstrap, member, image);
  staging.recordCoords({ present: coords, lastNumber });
  staging.write('cluster.json', record);
}

/** Throws WRONG_DATA_DIRECTORY if these secrets would lock the masters out of the tree. */
export function assertSecretsMatch({ tree }: StateImage, secrets: Secrets, source: string): void {
  // The znode is missing if the cluster has never had a leader. Any secrets then fit.
  const entries = tree.find(treePaths.root)?.acl.entries;
  const owner = systemAcl(toSystemDigest(() => getKeyring(secrets))).find(
    ({ scheme }) => scheme === 'digest',
  );
  if (entries === undefined || entries.some((entry) => isDeepStrictEqual(entry, owner))) return;
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `${source} has the secrets of another cluster: use those of the cluster that wrote these data`,
  );
}

/** Tasks and their ends may have been lost, which each consumer of `mz.task.ends` has to learn. */
export function invalidateEndPositions({ tree, zxid }: StateImage): void {
  // This znode is created when a leading master first numbers the ends of tasks. Without it, no
  // consumer has a position.
  const node = tree.find(treePaths.endTerms);
  if (node === undefined) return;
  const data = Buffer.from(node.data)
    .toString()
    .replace(/(?<="restoreId":")\w*/, randomBytes(5).toString('hex'));
  tree.setData(node, Buffer.from(data), zxid, node.mtimeMs);
}

/**
 * A move of a volume may have gone on after this state, and deleted its source. If the restored master
 * then gave the move up, it would delete the target's copy too. The mark keeps it from that.
 */
export function markMovesAsRestored({ tree, zxid }: StateImage): void {
  const parent = tree.find(treePaths.reservations);
  for (const name of parent?.names(undefined, tree.size) ?? []) {
    const node = tree.find(`${treePaths.reservations}/${name}`)!;
    const record = Buffer.from(node.data).toString();
    const marked = record.replaceAll('"spareId":', '"isRestored":true,"spareId":');
    if (marked !== record) tree.setData(node, Buffer.from(marked), zxid, node.mtimeMs);
  }
}
