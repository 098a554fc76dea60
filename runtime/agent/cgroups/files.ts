/** Reads and writes cgroup files, any of which may disappear at any time. */
import {
  closeSync,
  constants,
  openSync,
  readdirSync,
  readSync,
  rmdirSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { succeeds, tryRead } from '../../basics/try-read.ts';

const buffer = Buffer.alloc(16 * 1024);

/**
 * Returns '' if the file is missing. Uses a shared buffer, because `readFileSync` allocates 64 KiB
 * for each file of unknown size.
 */
export function read(path: string): string {
  let descriptor: number | undefined;
  let text = '';
  try {
    descriptor = openSync(path, 'r');
    for (let bytes = readSync(descriptor, buffer); bytes > 0; bytes = readSync(descriptor, buffer))
      text += buffer.toString('latin1', 0, bytes);
    return text;
  } catch {
    return '';
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/**
 * A short file that is polled. Opening costs more than reading, so the file stays open until
 * `close`.
 */
export class PolledFile {
  /**
   * Caps the open files, to leave descriptors for the wrappers on hosts that allow only 4,096 per
   * process.
   */
  private static descriptorsLeft = 1024;
  private readonly path: string;
  private descriptor: number | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** Returns '' if the file is missing. */
  read(): string {
    try {
      if (this.descriptor === undefined) {
        if (PolledFile.descriptorsLeft === 0) return read(this.path);
        this.descriptor = openSync(this.path, 'r');
        PolledFile.descriptorsLeft -= 1;
      }
      return buffer.toString('latin1', 0, readSync(this.descriptor, buffer, 0, buffer.length, 0));
    } catch {
      return '';
    }
  }

  close(): void {
    if (this.descriptor === undefined) return;
    closeSync(this.descriptor);
    this.descriptor = undefined;
    PolledFile.descriptorsLeft += 1;
  }
}

export function readWords(path: string): string[] {
  return read(path).split(/\s+/).filter(Boolean);
}

/** Throws the kernel's error. */
export function write(path: string, value: string | number): void {
  const descriptor = openSync(path, constants.O_WRONLY);
  try {
    writeFileSync(descriptor, String(value));
  } finally {
    closeSync(descriptor);
  }
}

export function tryToWrite(path: string, value: string | number): boolean {
  return succeeds(() => write(path, value));
}

export function listChildCgroups(directory: string): string[] {
  const entries = tryRead(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
}

/** Lists a cgroup and all its descendants, deepest first. */
export function listCgroupTree(directory: string): string[] {
  return [
    ...listChildCgroups(directory).flatMap((name) => listCgroupTree(join(directory, name))),
    directory,
  ];
}

/**
 * Returns whether the cgroup is gone. The kernel refuses to remove one that contains a process or a
 * child cgroup.
 */
export function remove(directory: string): boolean {
  try {
    rmdirSync(directory);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  }
}
