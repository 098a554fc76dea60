/** Chooses a command's TMPDIR. The wrapper creates it, and removes it after the exit. */
import { hash, randomUUID } from 'node:crypto';
import { existsSync, lstatSync, lutimesSync, symlinkSync } from 'node:fs';
import { loadLocalSecret } from '../../auth/secrets-file.ts';
import { tryRead } from '../../basics/try-read.ts';
import { findClosedAncestor } from '../../storage/traversable.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import { getTemporaryOfRun } from './layout.ts';

/**
 * Programs create Unix sockets in TMPDIR, and socket paths are limited to 107 bytes; Chromium
 * appends 46, Python 32.
 */
const PATH_BYTES_MAX = 60;
const PROTECTED_MS = 365 * 24 * 3_600_000;

export interface TemporaryDirectory {
  readonly directory: string;
  /** A shorter path that links to `directory`. */
  readonly link?: string;
}

export class TemporaryDirectories {
  private readonly isOpenToOthers: boolean;
  /**
   * Makes the names in /tmp unpredictable. Every user sees a waiting task's id, and could otherwise
   * create its name first, so that its launch fails.
   */
  private readonly secret: string;

  /** `root` is the directory of all sandboxes. */
  constructor(root: string) {
    this.isOpenToOthers = findClosedAncestor(root) === undefined;
    // The agent must start on a full disk too. Its successor then does not know these names.
    this.secret = tryRead(() => loadLocalSecret(`${root}/.secret`)) ?? randomUUID();
  }

  /** Chooses a directory in the sandbox, unless the task's account could not reach it by path. */
  choose(run: string, isOtherAccount: boolean): TemporaryDirectory {
    if (isOtherAccount && !this.isOpenToOthers) return { directory: this.getExternalPath(run) };
    const directory = getTemporaryOfRun(run);
    if (Buffer.byteLength(directory) <= PATH_BYTES_MAX) return { directory };
    return { directory, link: this.getExternalPath(run) };
  }

  /**
   * Returns the directory of a running command. If that got its name in /tmp under another secret,
   * only the long path is known, or none.
   */
  find(run: string): TemporaryDirectory | undefined {
    const directory = [this.getExternalPath(run), getTemporaryOfRun(run)].find(existsSync);
    return directory === undefined ? undefined : { directory };
  }

  /**
   * Cleaners of /tmp, such as systemd-tmpfiles, remove what is older than some days, and a task may
   * run longer. With a time in the future, the entry stays even while the agent is down. The wrapper
   * protects the content of a directory there.
   */
  protect(run: string): void {
    const until = new Date(Date.now() + PROTECTED_MS);
    tryRead(() => lutimesSync(this.getExternalPath(run), until, until));
  }

  /** Creates the link of a running command again if something has removed it. Returns whether it did. */
  restoreLink(run: string): boolean {
    const { directory, link } = this.choose(run, false);
    if (link === undefined || existsSync(link) || !existsSync(directory)) return false;
    tryRead(() => symlinkSync(directory, link));
    return true;
  }

  /** Cleans up what a wrapper has not removed. */
  remove(run: string): void {
    const left = [getTemporaryOfRun(run), this.getExternalPath(run)].filter((path) =>
      lstatSync(path, { throwIfNoEntry: false }),
    );
    if (left.length > 0) void removeDirectories(left);
  }

  private getExternalPath(run: string): string {
    return `/tmp/mesozoo-task-${hash('sha256', `${this.secret} ${run}`).slice(0, 16)}`;
  }
}
