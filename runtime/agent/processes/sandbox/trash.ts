/**
 * Directories that are to go: renamed at once, and removed together by one rm(1). Node's own `rm` asks another thread for
 * each step, which for an empty sandbox costs more than its task did.
 */
import { readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '../../../../actors/ports/actor.ts';
import { removeDirectories } from '../../host/remove-directories.ts';

export const TRASH_PREFIX = '.removed-';
/** Their names are arguments. */
const AT_ONCE_MAX = 1000;

export class Trash {
  private readonly root: string;
  private readonly log: Logger;
  private readonly waiting: string[] = [];
  private isEmptying = false;

  /** Removes what a former process has left of its own in `root`. */
  constructor(root: string, log: Logger) {
    this.root = root;
    this.log = log;
    for (const name of readdirSync(root)) if (name.startsWith(TRASH_PREFIX)) this.removeSoon(name);
  }

  /** One that is not there is no error. */
  add(directory: string): void {
    const name = `${TRASH_PREFIX}${crypto.randomUUID()}`;
    try {
      renameSync(directory, join(this.root, name));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
      throw error;
    }
    this.removeSoon(name);
  }

  private removeSoon(name: string): void {
    this.waiting.push(name);
    if (!this.isEmptying) setImmediate(() => this.empty());
    this.isEmptying = true;
  }

  private empty(): void {
    const names = this.waiting.splice(0, AT_ONCE_MAX);
    this.isEmptying = names.length > 0;
    if (!this.isEmptying) return;
    void removeDirectories(names, this.root).then((why) => {
      if (why !== undefined) this.log.warn('sandbox could not be removed', { why });
      this.empty();
    });
  }
}
