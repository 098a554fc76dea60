/**
 * Chooses a command's TMPDIR. The wrapper creates it and removes it after the exit, or passes it on
 * to its next command if it is empty. It then renames only the link, if there is one.
 */
import { hash } from 'node:crypto';
import { existsSync, lstatSync, readlinkSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { removeDirectories } from '../host/remove-directories.ts';
import { getTemporaryOfRun, listCompactTemporaries, listOpenCompactRuns } from './layout.ts';
import { readStarted } from './runs.ts';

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
    this.isOpenToOthers = isTraversable(root) && isTraversable(realpathSync(root));
    this.salt = statSync(root, { bigint: true }).birthtimeNs;
  }

  /** Chooses a directory in the sandbox, unless the task's account could not reach it by path. */
  choose(run: string, isOtherAccount: boolean): TemporaryDirectory {
    if (isOtherAccount && !this.isOpenToOthers) return { directory: this.getExternalPath(run) };
    const directory = getTemporaryOfRun(run);
    if (Buffer.byteLength(directory) <= PATH_BYTES_MAX) return { directory };
    return { directory, link: this.getExternalPath(run) };
  }

  /** Returns the directory among the sandboxes that a running command uses, if it has one. */
  find(run: string): string {
    const [own, link] = [getTemporaryOfRun(run), this.getExternalPath(run)];
    try {
      // Anybody may create a link with this name once the wrapper has removed its own.
      const target = lstatSync(link).uid === process.getuid!() ? readlinkSync(link) : '';
      if (dirname(target) === dirname(own)) return target;
    } catch {
      // There is no link.
    }
    return own;
  }

  /** Cleans up after a wrapper that was killed. */
  remove(run: string): void {
    const left = [this.find(run), this.getExternalPath(run)].filter((path) =>
      lstatSync(path, { throwIfNoEntry: false }),
    );
    if (left.length > 0) void removeDirectories(left);
  }

  private getExternalPath(run: string): string {
    return `/tmp/mesozoo-task-${hash('sha256', `${this.salt} ${run}`).slice(0, 16)}`;
  }
}

/**
 * Returns the directories that killed wrappers have left. Only a link in /tmp says which command has
 * inherited one, and a reboot may remove that. So none is returned while any command may still run.
 */
export function listAbandonedTemporaries(root: string, bootId: string): string[] {
  const mayRun = (run: string) => {
    const started = readStarted(run);
    return (
      started?.bootId === bootId &&
      [started.identity.pid, started.wrapperPid].some((pid) => existsSync(`/proc/${pid}`))
    );
  };
  const all = listCompactTemporaries(root);
  return all.length === 0 || listOpenCompactRuns(root).some(mayRun) ? [] : all;
}

function isTraversable(path: string): boolean {
  return (statSync(path).mode & 0o001) !== 0 && (path === '/' || isTraversable(dirname(path)));
}
