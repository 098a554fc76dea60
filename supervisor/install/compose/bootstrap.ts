/**
 * Bootstraps a cluster whose coords have no bootstrap options. Its arguments name the data
 * directories: `1=/data/coord-1 2=/data/coord-2 …`. If all of them are empty, it writes a bootstrap
 * record to each. If any has data, the cluster exists and nothing is written, so a coord whose disk
 * was wiped rejoins instead.
 *
 * It runs before every start of the coords, and is safe while some are running. It must see all
 * their disks, so it cannot be used for coords on several hosts.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  BOOTSTRAP_FILE,
  type Bootstrap,
  decodeBootstrap,
  decodeIdentity,
  encodeBootstrap,
  IDENTITY_FILE,
} from '#actors/coord/log/identity.ts';
import { isOlderMinorRelease, OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { toExitCode } from '#runtime/process/exit-codes.ts';
import { openFileStorage, TEMPORARY_PREFIX } from '#runtime/storage/files.ts';
import { DataDirectory } from '../../config/data-directory.ts';
import { listEntries } from '../../config/mount-points.ts';
import { completeReplacements, STAGING } from '../../config/replacement.ts';
import { copyState } from '../../config/state-copy.ts';

/** What a migration may change in the volume of a coord, master or agent. */
const STATE_FILES = ['{state,secrets}/**', '*.json', '*.sqlite*'];

export interface CoordDisk {
  readonly member: MemberId;
  /** The coord's `--data` directory. */
  readonly data: string;
}

/**
 * Returns the id of the new cluster, or undefined if a cluster exists. Safe to repeat after a
 * crash: until a coord has started, an existing record is copied to all disks. First completes an
 * interrupted restore or recovery, also in the masters' directories beside the disks. Throws
 * DISK_FULL, DISK_FAILED, and WRONG_DATA_DIRECTORY if a restore has to be repeated.
 */
export async function bootstrapCluster(disks: readonly CoordDisk[]): Promise<string | undefined> {
  const paths = [
    ...disks.map(({ data }) => data),
    ...globSync(join(disks[0]!.data, '../master-*')),
  ];
  completeReplacements(paths.map((path) => new DataDirectory(path)));
  if (disks.some(({ data }) => hasData(join(data, 'state')))) return undefined;
  if (paths.some((path) => existsSync(join(path, STAGING))))
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      'a restore has not finished: run it again, or delete the volumes to start an empty cluster',
    );
  const members = disks.map(({ member }) => member);
  const record = findBootstrapRecord(disks, members) ?? {
    clusterId: `c-${randomBytes(8).toString('hex')}`,
    members,
  };
  for (const { data } of disks)
    await writeBootstrapRecord(join(data, 'state'), encodeBootstrap(record));
  return record.clusterId;
}

/**
 * Copies the state within each volume if the servers are about to migrate it, and returns the paths
 * of the copies. Throws DISK_FULL and DISK_FAILED.
 */
export function copyOutdatedVolumes(
  disks: readonly CoordDisk[],
  onProgress: (text: string) => void,
): string[] {
  // A coord repairs or reports an identity that it cannot read.
  const versions = disks.flatMap(
    ({ data }) =>
      tryRead(() => decodeIdentity(readFileSync(join(data, 'state', IDENTITY_FILE))))
        ?.clusterVersion ?? [],
  );
  const isOutdated = (version: string) => isOlderMinorRelease(version, OLDEST_CLUSTER_VERSION);
  if (versions.length === 0 || !versions.every(isOutdated)) return [];
  return globSync(join(disks[0]!.data, '../{coord,master,agent}-*'))
    .sort()
    .map((volume) => copyState(volume, STATE_FILES, onProgress));
}

/**
 * Temporary files do not count as data, because their content never took effect. They are not
 * deleted, since a running coord may be writing them.
 */
function hasData(state: string): boolean {
  return (
    existsSync(state) &&
    listEntries(state).some((name) => name !== BOOTSTRAP_FILE && !name.startsWith(TEMPORARY_PREFIX))
  );
}

/**
 * Returns the first existing record for these members. Replacing it, and crashing before all disks
 * were written, would leave records for two clusters.
 */
function findBootstrapRecord(
  disks: readonly CoordDisk[],
  members: readonly MemberId[],
): Bootstrap | undefined {
  return disks
    .map(({ data }) => readBootstrapRecord(join(data, 'state', BOOTSTRAP_FILE)))
    .find((record) => record?.members.join() === members.join());
}

function readBootstrapRecord(path: string): Bootstrap | undefined {
  if (!existsSync(path)) return undefined;
  try {
    return decodeBootstrap(readFileSync(path));
  } catch (error) {
    // No coord has acted on the damaged record, so it can be replaced.
    if (error instanceof MesozooError && error.code === 'LOG_DAMAGED') return undefined;
    throw error;
  }
}

async function writeBootstrapRecord(state: string, record: Uint8Array): Promise<void> {
  const files = openFileStorage(state);
  await new Promise<void>((resolve, reject) => {
    files.replace(BOOTSTRAP_FILE, record, (failure) => {
      if (failure === undefined) resolve();
      else reject(new MesozooError(failure.code, failure.message));
    });
  });
  await files.close();
}

function parseDisks(args: readonly string[]): CoordDisk[] {
  const disks = args.map((arg): CoordDisk => {
    const [, member, data] = /^(\d{1,3})=(.+)$/.exec(arg) ?? [];
    if (member === undefined || data === undefined)
      throw new MesozooError('BAD_ARGUMENT', `expected MEMBER=DIRECTORY, got ${arg}`);
    return { member: Number(member) as MemberId, data };
  });
  if (disks.length === 0)
    throw new MesozooError('BAD_ARGUMENT', 'expected MEMBER=DIRECTORY for each coord');
  return disks;
}

if (import.meta.main) {
  try {
    const disks = parseDisks(process.argv.slice(2));
    const clusterId = await bootstrapCluster(disks);
    for (const copy of copyOutdatedVolumes(disks, console.log))
      console.log(`copied the state of the earlier release to ${copy}, as the way back`);
    console.log(clusterId === undefined ? 'the cluster exists' : `bootstrapped ${clusterId}`);
  } catch (error) {
    console.error(error instanceof MesozooError ? error.message : error);
    process.exitCode = toExitCode(error);
  }
}
