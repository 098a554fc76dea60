/**
 * Writes the tree of a stopped cluster as ZooKeeper's data directory
 * (docs/design/storage.md#import-and-export).
 */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { endSessions } from '#actors/coord/znodes/image.ts';
import { NO_DATA } from '#actors/coord/znodes/model/data.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { syncDirectorySync } from '#runtime/storage/blocking-files.ts';
import { readCompleteState } from '../backup/coord-files.ts';
import { whileStopped } from '../backup/new-quorum.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { VERSION_DIRECTORY } from './read-directory.ts';
import { encodeSnapshot } from './snapshot-file.ts';
import {
  derivePassword,
  RESERVED_PATHS,
  removeSubtree,
  type Summary,
  startNextEpoch,
  summarize,
} from './zookeeper-state.ts';

/**
 * Leaves the cluster as it is. `endedSessions` counts ZooKeeper clients that will find their session
 * expired. Rejects with BAD_ARGUMENT, WRONG_DATA_DIRECTORY, and the errors of `node:fs`.
 */
export async function exportZooKeeper(
  data: DataDirectory,
  directory: string,
): Promise<Summary & { readonly endedSessions: number }> {
  const target = join(directory, VERSION_DIRECTORY);
  if (existsSync(target))
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${target} exists already: move it away, or choose another directory`,
    );
  const own = await whileStopped(data, async () => readCompleteState(data));
  const image = { ...own, zxid: startNextEpoch(own.zxid) };
  const { tree, sessions, zxid } = image;
  // ZooKeeper accepts only the passwords that it would have issued itself.
  const ended = [...sessions.all.values()].filter(
    ({ id, password }) => !derivePassword(id).equals(password),
  );
  endSessions(image, ended);
  for (const path of RESERVED_PATHS) removeSubtree(tree, path, zxid);
  // Curator follows this list of servers, and a standalone ZooKeeper would not replace it.
  tree.replaceData(tree.find(CONFIG_PATH)!, NO_DATA);

  mkdirSync(directory, { recursive: true });
  const temporary = mkdtempSync(`${target}.partial-`);
  try {
    await writeFile(join(temporary, `snapshot.${zxid.toString(16)}`), encodeSnapshot(image), {
      flush: true,
    });
    syncDirectorySync(temporary);
    renameSync(temporary, target);
    syncDirectorySync(directory);
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
  const clients = ended.filter((session) => !session.isMemberSession && !session.clientNumbered);
  return { ...summarize(image, own.zxid), endedSessions: clients.length };
}
