/** The files of cgroups, any of which may be removed at any moment. */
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

const buffer = Buffer.alloc(16 * 1024);

/** Empty where it is not there. Into one buffer: `readFileSync` takes 64 KiB for each file that tells no size. */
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

/** A short file that is read again and again: to open it costs more than to read it, so it stays open until `close`. */
export class Counter {
  /** Leaves descriptors for the wrappers, where a process may have only 4,096. */
  private static descriptorsLeft = 1024;
  private readonly path: string;
  private descriptor: number | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** Empty where it is not there. */
  read(): string {
    try {
      if (this.descriptor === undefined) {
        if (Counter.descriptorsLeft === 0) return read(this.path);
        this.descriptor = openSync(this.path, 'r');
        Counter.descriptorsLeft -= 1;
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
    Counter.descriptorsLeft += 1;
  }
}

export function wordsIn(path: string): string[] {
  return read(path).split(/\s+/).filter(Boolean);
}

/** Throws what the kernel says. */
export function write(path: string, value: string | number): void {
  const descriptor = openSync(path, constants.O_WRONLY);
  try {
    writeFileSync(descriptor, String(value));
  } finally {
    closeSync(descriptor);
  }
}

export function tryToWrite(path: string, value: string | number): boolean {
  try {
    write(path, value);
    return true;
  } catch {
    return false;
  }
}

export function groupsIn(directory: string): string[] {
  try {
    return readdirSync(directory, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => name);
  } catch {
    return [];
  }
}

/** With all groups below it, the lowest first. */
export function treeOf(directory: string): string[] {
  return [...groupsIn(directory).flatMap((name) => treeOf(join(directory, name))), directory];
}

/** Says whether it is gone; the kernel refuses while a process or a group is in it. */
export function remove(directory: string): boolean {
  try {
    rmdirSync(directory);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  }
}
