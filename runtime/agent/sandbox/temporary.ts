/** Chooses a command's TMPDIR. The wrapper creates it, and removes it after the exit. */
import { hash } from 'node:crypto';
import { lstatSync, statSync } from 'node:fs';
import { findClosedAncestor } from '../../storage/traversable.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import { getTemporaryOfRun } from './layout.ts';

/**
 * Programs create Unix sockets in TMPDIR, and socket paths are limited to 107 bytes; Chromium
 * appends 46, Python 32.
 */
const PATH_BYTES_MAX = 60;

export interface TemporaryDirectory {
  readonly directory: string;
  /** A shorter path that links to `directory`. */
  readonly link?: string;
}

export class TemporaryDirectories {
  private readonly isOpenToOthers: boolean;
  private readonly salt: bigint;

  /** `root` is the directory of all sandboxes. */
  constructor(root: string) {
    this.isOpenToOthers = findClosedAncestor(root) === undefined;
    this.salt = statSync(root, { bigint: true }).birthtimeNs;
  }

  /** Chooses a directory in the sandbox, unless the task's account could not reach it by path. */
  choose(run: string, isOtherAccount: boolean): TemporaryDirectory {
    if (isOtherAccount && !this.isOpenToOthers) return { directory: this.getExternalPath(run) };
    const directory = getTemporaryOfRun(run);
    if (Buffer.byteLength(directory) <= PATH_BYTES_MAX) return { directory };
    return { directory, link: this.getExternalPath(run) };
  }

  /** Cleans up after a wrapper that was killed. */
  remove(run: string): void {
    const left = [getTemporaryOfRun(run), this.getExternalPath(run)].filter((path) =>
      lstatSync(path, { throwIfNoEntry: false }),
    );
    if (left.length > 0) void removeDirectories(left);
  }

  private getExternalPath(run: string): string {
    return `/tmp/mesozoo-task-${hash('sha256', `${this.salt} ${run}`).slice(0, 16)}`;
  }
}
