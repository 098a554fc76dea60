/** Creates a cluster from a backup. */

import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { type StateImage, startNewHistory } from '#actors/coord/znodes/image.ts';
import { successor } from '#actors/coord/znodes/snapshot/snapshot.ts';
import { toSuccessorPattern } from '#protocol/agents/agent-ids.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { parseEnvFile } from '#runtime/basics/env-file.ts';
import { COMMENT_LINES, decodeText } from '#runtime/basics/user-text.ts';
import { HISTORY_FILE } from '#runtime/storage/history/database.ts';
import {
  type DataDirectory,
  listNumbers,
  parseSecrets,
  parseSecretVariables,
  type Secrets,
} from '../config/data-directory.ts';
import { getKeyring, retireSecret } from '../config/keyring.ts';
import { type Backup, hashSecret } from './backup-file.ts';
import { ComposeVolumes } from './compose-volumes.ts';
import { withFileErrors } from './file-errors.ts';
import { holdUnfinishedTasks } from './hold-tasks.ts';
import {
  assertEmpty,
  assertSecretsMatch,
  invalidateEndPositions,
  markMovesAsRestored,
  replaceData,
  whileStopped,
  writeQuorum,
} from './new-quorum.ts';
import { decryptSecrets } from './passphrase.ts';
import { writeSourcePacks } from './sources.ts';
import { writeTaskSecrets } from './task-secrets.ts';

export interface SecretSources {
  readonly passphraseFile?: string | undefined;
  /** A copy of the cluster's `secrets.json`, or of Docker Compose's `.env`. */
  readonly secretsFile?: string | undefined;
}

/** Throws BAD_ARGUMENT, BAD_BACKUP, and WRONG_DATA_DIRECTORY for another cluster's secrets. */
export function readBackupSecrets(
  { manifest, image }: Backup,
  { passphraseFile, secretsFile }: SecretSources,
): Secrets {
  if (secretsFile !== undefined) {
    const bytes = withFileErrors(`read ${secretsFile}`, () => readFileSync(secretsFile));
    const text = decodeText(bytes, secretsFile, COMMENT_LINES);
    const secrets = /^\s*(export\s+)?MESOZOO_/m.test(text)
      ? parseSecretVariables(parseEnvFile(text, secretsFile, process.env), secretsFile)
      : parseSecrets(text, secretsFile);
    assertSecretsMatch(image, secrets, secretsFile);
    const needed = manifest.newestSecretSha256;
    if (needed === undefined || getKeyring(secrets).known.map(hashSecret).includes(needed))
      return secrets;
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${secretsFile} is from before a rotation, and cannot decrypt this backup's tasks: use a newer copy`,
    );
  }
  if (manifest.secrets !== undefined && passphraseFile !== undefined)
    return decryptSecrets(manifest, passphraseFile);
  throw new MesozooError(
    'BAD_ARGUMENT',
    manifest.secrets === undefined
      ? "the backup was saved without the cluster's secrets: name a copy of its secrets.json or .env with --secrets-file"
      : "the backup's secrets are encrypted: name its passphrase with --passphrase-file",
  );
}

/** Returns the secrets that the backup would run with in `data`. Throws as `readBackupSecrets` does. */
export function chooseSecrets(
  data: DataDirectory,
  backup: Backup,
  sources: SecretSources,
): Secrets {
  if (!(data instanceof ComposeVolumes)) return readBackupSecrets(backup, sources);
  // Under Docker Compose the cluster runs with the secrets in `.env`. Others are only checked.
  if (sources.passphraseFile ?? sources.secretsFile) readBackupSecrets(backup, sources);
  if (backup.manifest.newestSecretSha256 !== undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      'the backup has rotated secrets, which .env cannot hold: restore it for "mesozoo up"',
    );
  assertSecretsMatch(backup.image, data.loadSecrets(), data.secretsPath);
  return data.loadSecrets();
}

/** Rejects with WRONG_DATA_DIRECTORY unless `data` is empty. */
export function restoreBackup(
  data: DataDirectory,
  backup: Backup,
  secrets: Secrets,
  coordCount: number,
): Promise<{ zxid: number; heldTasks: number }> {
  return whileStopped(data, async () => {
    assertEmpty(data);
    if (data instanceof ComposeVolumes && coordCount !== data.readCoords().present.length)
      throw new MesozooError(
        'BAD_ARGUMENT',
        '--coords must be the number of coords in docker-compose.yml',
      );
    const image = startNewHistory(backup.image, Date.now());
    // The new cluster must not reach for the hosts of the old one, which may still be running.
    const registry = image.tree.find(treePaths.hostRegistry);
    if (registry !== undefined) image.tree.remove(registry, image.zxid);
    unbindDirectories(image);
    invalidateEndPositions(image);
    markMovesAsRestored(image);
    const heldTasks = holdUnfinishedTasks(image, Date.now(), { keepsAgents: false });
    await replaceData(data, async (staging) => {
      // A rotation that was under way ends with the registry.
      staging.write('secrets.json', retireSecret(secrets));
      await writeQuorum(staging, image, listNumbers(coordCount));
      writeTaskSecrets(staging, backup.taskSecrets);
      writeSourcePacks(staging, backup.readPacks());
      if (backup.manifest.historyBytes === 0) return;
      await writeFile(staging.resolve(`master-1/${HISTORY_FILE}`), backup.readHistory(), {
        mode: 0o600,
      });
    });
    return { zxid: image.zxid, heldTasks };
  });
}

/**
 * Tasks and schedules list the agents that have their working directory. A restored cluster has
 * new agents, so they would wait forever.
 */
function unbindDirectories({ tree, zxid }: StateImage): void {
  const roots = [treePaths.tasks, treePaths.schedules];
  for (let node = tree.find('/'); node !== undefined; node = successor(node)) {
    const { path } = node;
    if (!roots.some((root) => path.startsWith(`${root}/`))) continue;
    const before = Buffer.from(node.data).toString();
    // Quotes within a JSON string are escaped, so this matches only the field.
    const after = before.replace(/(?<=[{,]"directoryAgents":)\[.*?\]/g, (list) =>
      JSON.stringify(JSON.parse(list).map(toSuccessorPattern)),
    );
    if (after !== before) tree.setData(node, Buffer.from(after), zxid, node.mtimeMs);
  }
}
