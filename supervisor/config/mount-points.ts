/**
 * A directory in the data directory may be the mount point of a disk, or a symbolic link to one. It
 * then exists before it has data, and cannot be renamed.
 */
import {
  chmodSync,
  cpSync,
  globSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { syncDirectorySync } from '#runtime/storage/blocking-files.ts';

/** mkfs creates it, and only root may read it. */
export const LOST_AND_FOUND = 'lost+found';
const INCOMING = '.incoming';

/** Lists a directory, without the file system's own entry. */
export function listEntries(directory: string): string[] {
  return readdirSync(directory).filter((name) => name !== LOST_AND_FOUND);
}

export function isEmptyDirectory(path: string): boolean {
  const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  return isDirectory && listEntries(path).length === 0;
}

/** A new disk is readable for everyone, unlike the directories that the servers create. */
export function closeNewDisks(dataPath: string): void {
  for (const name of globSync('{coord-*,master-*,logs}', { cwd: dataPath })) {
    const path = join(dataPath, name);
    if (isEmptyDirectory(path) && statSync(path).uid === process.getuid?.()) chmodSync(path, 0o700);
  }
}

/** Moves the entries of `directory` into its subdirectory `kept`. Returns whether it had any. */
export function moveEntriesAside(directory: string, kept: string): boolean {
  const names = listEntries(directory).filter((name) => ![INCOMING, basename(kept)].includes(name));
  if (names.length > 0) mkdirSync(kept, { recursive: true, mode: 0o700 });
  for (const name of names) renameSync(join(directory, name), join(kept, name));
  return names.length > 0;
}

/**
 * Gives `target` a durable copy of the entries of `source`, and moves its own into its subdirectory
 * `kept`. Returns whether it had any. After an interruption, it can be repeated.
 */
export function replaceContents(source: string, target: string, kept: string): boolean {
  const incoming = join(target, INCOMING);
  if (statSync(target).uid === process.getuid?.()) chmodSync(target, 0o700);
  rmSync(incoming, { recursive: true, force: true });
  cpSync(source, incoming, { recursive: true });
  for (const name of readdirSync(incoming, { recursive: true, encoding: 'utf8' }))
    syncDirectorySync(join(incoming, name));
  const hadEntries = moveEntriesAside(target, kept);
  for (const name of readdirSync(incoming)) renameSync(join(incoming, name), join(target, name));
  rmSync(incoming, { recursive: true });
  syncDirectorySync(target);
  return hadEntries;
}
