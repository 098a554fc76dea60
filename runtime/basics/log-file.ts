/**
 * Log files of bounded size, whose failures never reach the process that logs
 * (docs/design/hosts.md#logs).
 */
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { copyFile, rename, rm, stat, truncate } from 'node:fs/promises';
import { dirname } from 'node:path';

export const LOG_BYTES_MAX = 8 * 1024 * 1024;
const ROTATED_FILES_MAX = 3;

/**
 * Moves the content of a full log to `<path>.1`. The file itself stays, because it is also the
 * stderr of a process. If there is no room for the copy, the content is lost. Never rejects.
 */
export async function rotateLog(path: string): Promise<void> {
  try {
    if ((await stat(path)).size < LOG_BYTES_MAX) return;
    try {
      await rm(`${path}.${ROTATED_FILES_MAX}`, { force: true });
      for (let number = ROTATED_FILES_MAX - 1; number > 0; number -= 1)
        // Any of the older files may be missing.
        await rename(`${path}.${number}`, `${path}.${number + 1}`).catch(() => undefined);
      await copyFile(path, `${path}.1`);
    } finally {
      await truncate(path);
    }
  } catch {
    // The log is missing, or its disk has failed. Its writer counts the lines that it drops.
  }
}

export function openLog(path: string, flags: number | 'a' = 'a'): number {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  return openSync(path, flags, 0o600);
}

/** Calls `spawn` with the `stdio` entry for a child's log: 'ignore' if it cannot be opened. */
export function spawnWithLog<Child>(path: string, spawn: (log: number | 'ignore') => Child): Child {
  // A child that keeps crashing at its start never rotates its log.
  void rotateLog(path);
  let descriptor: number;
  try {
    descriptor = openLog(path);
  } catch {
    return spawn('ignore');
  }
  try {
    return spawn(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
