/** Whether this host's backups can be restored once its data directory is lost. */
import { realpathSync } from 'node:fs';
import { sep } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { hasMasterData } from './task-secrets.ts';

/** Returns what a restore would lack, and the remedy. */
export function findRestoreObstacle(
  data: DataDirectory,
  passphraseFile: string | undefined,
): string | undefined {
  const otherwise = (copy: string) =>
    `or add --secrets-kept-elsewhere if another machine has a copy of ${copy}`;
  if (passphraseFile === undefined)
    return `a restore needs the cluster's secrets: add --passphrase-file FILE to save them too, ${otherwise(data.secretsPath)}`;
  // A pipe has no real path.
  if (tryRead(() => realpathSync(passphraseFile).startsWith(realpathSync(data.path) + sep)))
    return `the passphrase would be lost with ${data.path}: move its file out of that directory, ${otherwise('it')}`;
  if (!hasMasterData(data))
    return `only a master has the secrets of tasks and services: use a host that also has a master, ${otherwise('them')}`;
  return undefined;
}

/** Throws BAD_ARGUMENT. */
export function assertRestorable(data: DataDirectory, passphraseFile: string | undefined): void {
  const obstacle = findRestoreObstacle(data, passphraseFile);
  if (obstacle === undefined) return;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `the backup could not be restored after the loss of this disk, because ${obstacle}`,
  );
}
