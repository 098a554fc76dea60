/** Where a command has its TMPDIR. Its wrapper makes it, and removes it at the end. */
import { hash } from 'node:crypto';
import { lstatSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { removeDirectories } from '../../host/remove-directories.ts';
import { suffixOf } from './runs.ts';

/** Programs make sockets there, whose paths have 107 bytes at most; Chromium adds 46, Python 32. */
const PATH_BYTES_MAX = 60;

export interface Temporary {
  readonly directory: string;
  /** A shorter way there. */
  readonly link?: string;
}

export class TemporaryDirectories {
  private readonly isOpenToOthers: boolean;
  private readonly salt: bigint;

  /** `root`: of all sandboxes. */
  constructor(root: string) {
    this.isOpenToOthers = isPassable(root) && isPassable(realpathSync(root));
    this.salt = statSync(root, { bigint: true }).birthtimeNs;
  }

  /** In the sandbox, unless its account could not reach that by its path. */
  of(run: string, isOtherAccount: boolean): Temporary {
    if (isOtherAccount && !this.isOpenToOthers) return { directory: this.outside(run) };
    const directory = `${dirname(run)}/tmp${suffixOf(run)}`;
    if (Buffer.byteLength(directory) <= PATH_BYTES_MAX) return { directory };
    return { directory, link: this.outside(run) };
  }

  /** For a wrapper that was killed. */
  remove(run: string): void {
    const left = [this.of(run, false).directory, this.outside(run)].filter((path) =>
      lstatSync(path, { throwIfNoEntry: false }),
    );
    if (left.length > 0) void removeDirectories(left);
  }

  private outside(run: string): string {
    return `/tmp/mesozoo-task-${hash('sha256', `${this.salt} ${run}`).slice(0, 16)}`;
  }
}

function isPassable(path: string): boolean {
  return (statSync(path).mode & 0o001) !== 0 && (path === '/' || isPassable(dirname(path)));
}
