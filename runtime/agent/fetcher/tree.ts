/**
 * The directory that a worker fills, whatever the format. It begins empty, no link that is made leads out of it, and no
 * directory is ever replaced: so no path below it leads out, through however many links. Synchronous, since a worker has
 * nothing else to do, and a trip to another thread for each step costs more than the step.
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
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Budget, Bytes } from './budget.ts';

/** What a name costs at the least, as in a tar archive. */
const ENTRY_BYTES = 512;
/** In one path, as in the kernel. */
const LINKS_MAX = 40;

/** Each method fails with NO_FILE, as the budget does, or with what the system says. */
export class Tree {
  private readonly root: string;
  private readonly budget: Budget;
  private entries = 0;

  constructor(root: string, budget: Budget) {
    this.root = root;
    this.budget = budget;
  }

  /** Gives its name without links. It is always writable, or an agent without root could not remove it. */
  directory(name: string): string {
    if (leadsOut(name)) throw outside(name);
    const parts = name.split('/');
    let real = '.';
    for (let links = 0; parts.length > 0; ) {
      const next = join(real, parts.shift()!);
      const path = this.pathOf(next);
      const found = lstatSync(path, { throwIfNoEntry: false });
      if (found?.isSymbolicLink() && ++links <= LINKS_MAX) {
        parts.unshift(...readlinkSync(path).split('/'));
        continue;
      }
      if (found === undefined) {
        this.count();
        mkdirSync(path);
      } else if (!found.isDirectory()) throw fileAndDirectory(next);
      real = next;
    }
    return real;
  }

  /** Resolves with its path. Never setuid. */
  async file(name: string, bytes: Bytes, mode = 0o644, modifiedAt?: Date): Promise<string> {
    const path = this.pathOf(this.freePlace(name));
    const descriptor = openSync(path, 'wx', mode & 0o777);
    try {
      for await (const chunk of this.budget.counted(bytes)) writeFileSync(descriptor, chunk);
      if (modifiedAt !== undefined) futimesSync(descriptor, modifiedAt, modifiedAt);
    } finally {
      closeSync(descriptor);
    }
    return path;
  }

  symbolicLink(name: string, target: string): void {
    const real = this.freePlace(name);
    // With ".." only at its beginning, where it passes real directories.
    const plain = normalize(target);
    if (isAbsolute(plain) || leadsOut(join(dirname(real), plain)))
      throw outside(`the link ${name} -> ${target}`);
    symlinkSync(plain, this.pathOf(real));
  }

  hardLink(name: string, target: string): void {
    const existing = this.pathOf(target);
    // So tar notes a file that it was given twice.
    if (existing === this.pathOf(name)) return;
    const path = this.pathOf(this.freePlace(name));
    // A symbolic link would mean something else in another directory.
    if (!lstatSync(existing).isFile()) throw notExtracted(`${name} is a hard link to no file`);
    linkSync(existing, path);
  }

  /** Gives its name without links. */
  private freePlace(name: string): string {
    if (leadsOut(name)) throw outside(name);
    this.count();
    const real = join(this.directory(dirname(name)), basename(name));
    const found = lstatSync(this.pathOf(real), { throwIfNoEntry: false });
    if (found?.isDirectory()) throw fileAndDirectory(name);
    if (found !== undefined) unlinkSync(this.pathOf(real));
    return real;
  }

  private pathOf(name: string): string {
    if (leadsOut(name)) throw outside(name);
    return join(this.root, name);
  }

  private count(): void {
    this.budget.take(ENTRY_BYTES);
    if (++this.entries > limits.fetchedFilesPerTask)
      throw notExtracted(`it has more than ${limits.fetchedFilesPerTask} files`);
  }
}

export function notExtracted(why: string): MesozooError {
  return new MesozooError('NO_FILE', `${why}; mend the archive, or fetch it without extracting`);
}

function leadsOut(name: string): boolean {
  return isAbsolute(name) || name.split('/').includes('..');
}

function outside(what: string): MesozooError {
  return notExtracted(`${what} leads out of the sandbox`);
}

function fileAndDirectory(name: string): MesozooError {
  return notExtracted(`${name} is both a file and a directory`);
}
