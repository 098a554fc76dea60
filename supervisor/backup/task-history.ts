/** The task history of a backup. It is not in the tree, but in a replica on each master's disk. */
import { globSync } from 'node:fs';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import type { Watermark } from '#actors/ports/history-store.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { copyNewestHistory, readWatermarks } from '#runtime/storage/history/copy.ts';
import { HISTORY_FILE } from '#runtime/storage/history/database.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { isDiskFull } from './file-errors.ts';
import { hasMasterData } from './task-secrets.ts';

interface HistoryCopy {
  readonly isCopied: boolean;
  /** What the copy lacks of the tasks that have left the tree, with the cause and the remedy. */
  readonly lack?: string;
}

/** Throws only if the disk is full: the rest of a backup is worth saving without the history. */
export function copyHistory(data: DataDirectory, image: StateImage, target: string): HistoryCopy {
  const names = globSync(`master-*/${HISTORY_FILE}`, { cwd: data.path });
  let cause = 'this host has no readable replica of it';
  let reached: Watermark[] | undefined;
  try {
    const replicas = names.map((name) => data.resolve(name));
    if (copyNewestHistory(replicas, target)) reached = readWatermarks(target);
  } catch (error) {
    if (isDiskFull(error)) throw error;
    cause = `its replica cannot be read (${(error as Error).message})`;
  }
  const isCopied = reached !== undefined;
  const isReached = ({ epoch, upTo, untilMs }: Watermark) =>
    // A replica forgets an expired watermark together with the last of its records.
    (isCopied && untilMs <= Date.now()) ||
    upTo <= (reached?.find((one) => one.epoch === epoch)?.upTo ?? 0);
  if (listRequired(image).every(isReached)) return { isCopied };
  if (!hasMasterData(data))
    return { isCopied, lack: 'the task history: save it on a host that also has a master' };
  const what = isCopied
    ? "a part of the task history, because this host's replica is behind"
    : `the task history, because ${cause}`;
  const remedy = 'repair what "mesozoo status history" shows, or save it on another host';
  return { isCopied, lack: `${what}: ${remedy}` };
}

/** Returns the watermarks that a complete replica has reached (tasks/history/accounting.ts). */
function listRequired({ tree }: StateImage): readonly Watermark[] {
  const node = tree.find(treePaths.history);
  // Like a master, we skip a record that is invalid.
  const stored = node && tryRead(() => JSON.parse(Buffer.from(node.data).toString()).watermarks);
  return Array.isArray(stored) ? stored : [];
}
