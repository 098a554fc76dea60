/**
 * Writes files into a directory and prevents path traversal. The directory starts empty, no link
 * created here points outside it, and no directory is ever replaced, so no path can escape through
 * any number of links. Synchronous, because a worker has nothing else to do and the thread pool
 * costs more than each call.
 */
import {
  closeSync,
  futimesSync,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  readlinkSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, isAbsolute, join, normalize } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Bytes, WriteBudget } from './budget.ts';

/** The minimum size charged for an entry, as in a tar archive. */
const ENTRY_BYTES = 512;
/** The kernel's limit on links in one path. */
const LINKS_MAX = 40;

/** Each method fails with NO_FILE, a budget error or a system error. */
export class SafeTree {
  private readonly root: string;
  private readonly budget: WriteBudget;
  private entries = 0;

  constructor(root: string, budget: WriteBudget) {
    this.root = root;
    this.budget = budget;
  }

  /**
   * Creates a directory and returns its name with links resolved. It is always writable, so that an
   * agent without root can remove it.
   */
  directory(name: string): string {
    if (escapesRoot(name)) throw escapeError(name);
    const parts = name.split('/');
    let real = '.';
    for (let links = 0; parts.length > 0;) {
      const next = join(real, parts.shift()!);
      const path = this.resolvePath(next);
      const found = lstatSync(path, { throwIfNoEntry: false });
      if (found?.isSymbolicLink() && ++links <= LINKS_MAX) {
        parts.unshift(...readlinkSync(path).split('/'));
        continue;
      }
      if (found === undefined) {
        this.count();
        mkdirSync(path);
      } else if (!found.isDirectory()) throw typeConflictError(next);
      real = next;
    }
    return real;
  }

  /** Writes a file, without setuid bits, and resolves with its path. */
  async file(name: string, bytes: Bytes, mode = 0o644, modifiedAt?: Date): Promise<string> {
    const path = this.resolvePath(this.prepareEntry(name));
    const descriptor = openSync(path, 'wx', mode & 0o777);
    try {
      for await (const chunk of this.budget.meter(bytes)) writeFileSync(descriptor, chunk);
      if (modifiedAt !== undefined) futimesSync(descriptor, modifiedAt, modifiedAt);
    } finally {
      closeSync(descriptor);
    }
    return path;
  }

  symbolicLink(name: string, target: string): void {
    const real = this.prepareEntry(name);
    // After normalizing, ".." occurs only at the start, where it traverses real directories.
    const plain = normalize(target);
    if (isAbsolute(plain) || escapesRoot(join(dirname(real), plain)))
      throw escapeError(`the link ${name} -> ${target}`);
    symlinkSync(plain, this.resolvePath(real));
  }

  hardLink(name: string, target: string): void {
    const existing = this.resolvePath(target);
    // tar encodes a file that was listed twice as a link to itself.
    if (existing === this.resolvePath(name)) return;
    const path = this.resolvePath(this.prepareEntry(name));
    // A relative symbolic link would point elsewhere from another directory.
    if (!lstatSync(existing).isFile())
      throw extractionError(`${name} is a hard link to something other than a regular file`);
    linkSync(existing, path);
  }

  /**
   * Creates the parent directories and removes an existing file. Returns the name with links
   * resolved.
   */
  private prepareEntry(name: string): string {
    if (escapesRoot(name)) throw escapeError(name);
    this.count();
    const real = join(this.directory(dirname(name)), basename(name));
    const found = lstatSync(this.resolvePath(real), { throwIfNoEntry: false });
    if (found?.isDirectory()) throw typeConflictError(name);
    if (found !== undefined) unlinkSync(this.resolvePath(real));
    return real;
  }

  private resolvePath(name: string): string {
    if (escapesRoot(name)) throw escapeError(name);
    return join(this.root, name);
  }

  private count(): void {
    this.budget.charge(ENTRY_BYTES);
    if (++this.entries > limits.fetchedFilesPerTask)
      throw extractionError(`it has more than ${limits.fetchedFilesPerTask} files`);
  }
}

export function extractionError(reason: string): MesozooError {
  return new MesozooError('NO_FILE', `${reason}; fix the archive, or fetch it without extracting`);
}

function escapesRoot(name: string): boolean {
  return isAbsolute(name) || name.split('/').includes('..');
}

function escapeError(subject: string): MesozooError {
  return extractionError(`${subject} leads out of the sandbox`);
}

function typeConflictError(name: string): MesozooError {
  return extractionError(`${name} is both a file and a directory`);
}
