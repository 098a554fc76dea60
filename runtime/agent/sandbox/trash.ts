/**
 * Deletes directories in the background: each is renamed at once, and batches are removed by one
 * rm(1). Node's `rm` uses the thread pool for each step, which for an empty sandbox costs more than
 * running its task.
 */

import { chmodSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import type { RunAsRoot } from '../host/run-as-root.ts';

export const TRASH_PREFIX = '.removed-';
/** Limits the length of rm's command line. */
const BATCH_SIZE_MAX = 1000;

export class Trash {
  /** Removes the files of a container's user. */
  runAsRoot: RunAsRoot | undefined;
  private readonly root: string;
  private readonly log: Logger;
  private readonly waiting: string[] = [];
  private isEmptying = false;

  /** Removes the trash that an earlier process left in `root`. */
  constructor(root: string, log: Logger) {
    this.root = root;
    this.log = log;
    for (const name of readdirSync(root)) if (name.startsWith(TRASH_PREFIX)) this.removeSoon(name);
  }

  /** A missing directory is ignored. */
  add(directory: string): void {
    const name = `${TRASH_PREFIX}${crypto.randomUUID()}`;
    try {
      move(directory, join(this.root, name));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
      throw error;
    }
    this.removeSoon(name);
  }

  /** Only logs a failure: a task can make its directory immovable, for example by a mount. */
  tryToAdd(directory: string): void {
    try {
      this.add(directory);
    } catch (error) {
      this.log.warn('failed to remove a sandbox', { reason: (error as Error).message });
    }
  }

  private removeSoon(name: string): void {
    this.waiting.push(name);
    if (!this.isEmptying) setImmediate(() => this.empty());
    this.isEmptying = true;
  }

  private empty(): void {
    const names = this.waiting.splice(0, BATCH_SIZE_MAX);
    this.isEmptying = names.length > 0;
    if (!this.isEmptying) return;
    void removeDirectories(names, this.root, this.runAsRoot).then((reason) => {
      if (reason !== undefined) this.log.warn('failed to remove a sandbox', { reason });
      this.empty();
    });
  }
}

/** A move to another parent rewrites the entry `..`, and a task may have made its directory read-only. */
function move(directory: string, target: string): void {
  try {
    renameSync(directory, target);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error;
    chmodSync(directory, 0o700);
    renameSync(directory, target);
  }
}
