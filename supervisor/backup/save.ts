/**
 * Saves a backup from this host's files. It costs the coords nothing but two writes, and also works
 * without a quorum.
 */

import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { HISTORY_FILE } from '#runtime/storage/history/database.ts';
import {
  applySecretOverrides,
  type DataDirectory,
  type Secrets,
} from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { HostRegistryStore } from '../hosts/registry/store.ts';
import { connectOperator } from '../nats/connect.ts';
import { hashSecret, INCOMPLETE_SUFFIX, type Manifest, writeBackup } from './backup-file.ts';
import { ComposeVolumes, inheritOwner } from './compose-volumes.ts';
import { type CoordState, readNewestState } from './coord-files.ts';
import { explainFileError, withFileErrors } from './file-errors.ts';
import { assertSecretsMatch } from './new-quorum.ts';
import { encryptSecrets, readPassphrase } from './passphrase.ts';
import { assertRestorable } from './restorability.ts';
import { findSourcePacks, type SourcePacks } from './sources.ts';
import { copyHistory } from './task-history.ts';
import { hasMasterData, readTaskSecrets } from './task-secrets.ts';

const READ_ATTEMPTS_MAX = 20;
const READ_RETRY_MS = 500;
const PACK_ATTEMPTS_MAX = 3;

export interface SaveOptions {
  /** Without it, the secrets are left out. */
  readonly passphraseFile?: string | undefined;
  /** The operator has a copy of whatever secrets a restore needs and the backup lacks. */
  readonly secretsKeptElsewhere?: boolean | undefined;
  /** Reads the files as they are, without asking the quorum whether they are current. */
  readonly stale?: boolean | undefined;
  warn(text: string): void;
}

/**
 * Unless `stale` is set, the backup has every write that was acknowledged before this call. Rejects
 * with BAD_ARGUMENT, WRONG_DATA_DIRECTORY, UNAVAILABLE, DISK_FULL or DISK_FAILED, and with
 * BAD_BACKUP after it has saved an incomplete backup under another name.
 */
export async function saveBackup(
  data: DataDirectory,
  path: string,
  { passphraseFile, secretsKeptElsewhere, stale, warn }: SaveOptions,
): Promise<Manifest> {
  const passphrase = passphraseFile === undefined ? undefined : readPassphrase(passphraseFile);
  if (existsSync(path))
    throw new MesozooError('BAD_ARGUMENT', `${path} exists already: choose another name`);
  if (data.readCoords().present.length === 0)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.path} has no coord: save the backup on a host that has one`,
    );
  if (!secretsKeptElsewhere) assertRestorable(data, passphraseFile);
  // Read at each use, because a rotation may be under way.
  const secrets = () => applySecretOverrides(data.loadSecrets());
  const temporary = withFileErrors(`save ${path}`, () => mkdtempSync(`${path}.partial-`));
  try {
    const { image, unreadableSlots } = stale
      ? readNewestState(data, 'accepted')
      : await readCurrentState(data, secrets);
    if (stale && unreadableSlots > 0)
      warn(
        `the backup lacks ${unreadableSlots} later log entries, because of damage or a gap in the log`,
      );
    assertSecretsMatch(image, secrets(), data.secretsPath);
    // After the tree, because ended tasks move from the tree to the history.
    const historyPath = join(temporary, HISTORY_FILE);
    const { isCopied, lack } = copyHistory(data, image, historyPath);
    if (!hasMasterData(data))
      warn('the backup lacks the secrets of tasks: save it on a host that also has a master');
    const saved = lack === undefined ? path : path + INCOMPLETE_SUFFIX;
    const write = (packPaths: readonly string[]) =>
      writeBackup(saved, join(temporary, 'backup'), {
        clusterId: data.readCluster()!.clusterId,
        image,
        taskSecrets: readTaskSecrets(data),
        historyPath: isCopied ? historyPath : undefined,
        packPaths,
        secrets: passphrase && encryptSecrets(secrets(), passphrase),
        isPassphraseText: passphrase ? true : undefined,
        newestSecretSha256: secrets().keyring?.known.map(hashSecret).at(-1),
      });
    const findPacks = () => findSourcePacks(data, image, getKeyring(secrets()));
    const manifest = await writeWithPacks(findPacks, write, warn);
    if (data instanceof ComposeVolumes) inheritOwner(saved);
    if (lack !== undefined)
      throw new MesozooError(
        'BAD_BACKUP',
        `the backup lacks ${lack}. The rest is in ${saved}, which can be restored`,
      );
    if (!stale)
      await touchZnode(data, secrets, treePaths.lastBackup).catch((error: Error) =>
        warn(
          `the backup is complete, but its time is not recorded for monitoring: ${error.message}`,
        ),
      );
    return manifest;
  } catch (error) {
    throw explainFileError(`save ${path}`, error);
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
}

/** A master that compacts its packs meanwhile replaces some of them, so we then start again. */
async function writeWithPacks(
  findPacks: () => SourcePacks,
  write: (packPaths: readonly string[]) => Promise<Manifest>,
  warn: SaveOptions['warn'],
): Promise<Manifest> {
  for (let attempt = 1; ; attempt++) {
    const isLast = attempt === PACK_ATTEMPTS_MAX;
    const { paths, lacking } = findPacks();
    if (lacking > 0 && !isLast) continue;
    try {
      const manifest = await write(paths);
      if (lacking > 0)
        warn(
          `the backup lacks ${lacking} of the sources, because no master of this host has them whole: see "mesozoo status", or save it on another host`,
        );
      return manifest;
    } catch (error) {
      if (isLast || paths.every((path) => existsSync(path))) throw error;
    }
  }
}

/**
 * This host's coords may lag behind the quorum. So we write a znode, and wait until a local coord's
 * files have that write: they then have every earlier one too.
 */
async function readCurrentState(data: DataDirectory, secrets: () => Secrets): Promise<CoordState> {
  const unavailable = (cause: string) =>
    new MesozooError(
      'UNAVAILABLE',
      `cannot confirm that the data in ${data.path} are current (${cause}): use --stale to save them as they are`,
    );
  const { mzxid } = await touchZnode(data, secrets, treePaths.clock).catch((error: unknown) => {
    throw error instanceof MesozooError ? unavailable(error.message) : error;
  });
  const isCurrent = ({ zxid }: StateImage) => zxid >= mzxid;
  for (let attempt = 0; attempt < READ_ATTEMPTS_MAX; attempt++) {
    // An idle coord records its commit index a little later.
    await pause(READ_RETRY_MS);
    const state = readNewestState(data, 'decided', isCurrent);
    if (isCurrent(state.image)) return state;
  }
  throw unavailable('the coords of this host are behind the quorum');
}

/** Connects each time, because loading a large tree blocks for longer than NATS waits. */
async function touchZnode(data: DataDirectory, secrets: () => Secrets, path: string) {
  const { natsUrl } = data.readProcesses();
  if (natsUrl === undefined) throw new MesozooError('UNAVAILABLE', 'the cluster is stopped');
  const connection = await connectOperator(natsUrl, secrets, data);
  try {
    return await new HostRegistryStore(connection, () => getKeyring(secrets())).touch(path);
  } finally {
    await connection.close();
  }
}
