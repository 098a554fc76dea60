/** Deletes the data and the log of a coord a week after its removal from the quorum. */
import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { rm, rmdir } from 'node:fs/promises';
import { succeeds } from '#runtime/basics/try-read.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { withoutCoord } from './local.ts';

const RETENTION_MS = 7 * 86_400_000;
/**
 * Only a directory with this file is deleted. That `coords.json` lacks a coord proves nothing,
 * because that file may have been lost or edited.
 */
const MARKER = 'removed';

/** Call once the quorum has removed a local coord. The supervisor then stops it. */
export function recordCoordRemoval(data: DataDirectory, coord: number): void {
  data.recordCoords(withoutCoord(data.readCoords(), coord));
  // This fails if the coord has never started, or is being removed because its disk has failed.
  succeeds(() => writeFileSync(data.resolve(`coord-${coord}/${MARKER}`), ''));
}

/** `nowMs` is a trusted time. Rejects with the errors of `node:fs`, or WRONG_DATA_DIRECTORY. */
export async function deleteRemovedCoords(data: DataDirectory, nowMs: number): Promise<void> {
  for (const name of readdirSync(data.path)) {
    const coord = /^coord-(\d+)$/.exec(name)?.[1];
    const marker = data.resolve(`${name}/${MARKER}`);
    if (coord === undefined || !existsSync(marker)) continue;
    if (nowMs - statSync(marker).mtimeMs < RETENTION_MS) continue;
    if (data.readCoords().present.includes(Number(coord))) continue;
    const log = data.logPath(name);
    for (const path of [data.resolve(`${name}/state`), log, `${log}.1`, marker])
      await rm(path, { recursive: true, force: true });
    // The directory may be a disk of its own, or have an operator's files.
    await rmdir(data.resolve(name)).catch(() => undefined);
  }
}
