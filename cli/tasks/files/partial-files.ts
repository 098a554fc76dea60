/**
 * The files into which `cp` downloads, beside their targets. Each belongs to one process, which its
 * name states, so that copies of the same file can run at once. A copy resumes by renaming the file
 * of a process that has gone. Locks would not do, because many shared file systems have none.
 */
import { hash } from 'node:crypto';
import { existsSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { constants, open } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { succeeds, tryRead } from '#runtime/basics/try-read.ts';

const NAME = /^\.mesozoo-(?<version>\w+)-(?<host>\w+)-(?<pid>\d+)\.part$/;
/** Another host's process counts as gone if it has not written for this long. */
const ABANDONED_AFTER_MS = 60_000;

/** The partial files of one directory. `version` identifies a target and its source's content. */
export class PartialFiles {
  private readonly directory: string;
  private readonly host = digest(hostname());
  /** Listed once, because a directory may receive many files. */
  private earlier: string[] | undefined;

  constructor(directory: string) {
    this.directory = directory;
  }

  getOwnPath(version: string): string {
    return join(this.directory, `.mesozoo-${digest(version)}-${this.host}-${process.pid}.part`);
  }

  /** Renames the longest abandoned file of this version to our own path, and deletes the others. */
  adopt(version: string): void {
    // The account may be allowed to write to the directory, but not to list it.
    this.earlier ??= (tryRead(() => readdirSync(this.directory)) ?? []).filter((name) =>
      NAME.test(name),
    );
    const abandoned = this.earlier.flatMap((name) => {
      const owner = NAME.exec(name)!.groups!;
      const path = join(this.directory, name);
      const found = owner.version === digest(version) && statSync(path, { throwIfNoEntry: false });
      if (!found || found.uid !== (process.geteuid?.() ?? found.uid)) return [];
      const isAbandoned =
        owner.host === this.host
          ? !isRunning(Number(owner.pid))
          : Date.now() - found.mtimeMs > ABANDONED_AFTER_MS;
      return isAbandoned ? [{ path, bytes: found.size }] : [];
    });
    const [longest, ...others] = abandoned.sort((a, b) => b.bytes - a.bytes);
    // Another copy may adopt it first. We then start from the beginning.
    if (longest !== undefined) succeeds(() => renameSync(longest.path, this.getOwnPath(version)));
    for (const { path } of others) rmSync(path, { force: true });
  }
}

/**
 * Continues a partial file with the bytes that `readFrom` yields. If another copy has mistaken us
 * for gone, we stop, and a last write only repeats that copy's bytes at the same offset.
 */
export async function continueFile(
  path: string,
  mode: number,
  readFrom: (offset: number) => AsyncIterable<Uint8Array>,
): Promise<void> {
  const requireOwnership = () => {
    if (!existsSync(path))
      throw new MesozooError(
        'CONNECTION_LOST',
        'the partial file was deleted, or another cp has taken it over; repeat the command',
      );
  };
  await using file = await open(path, constants.O_WRONLY | constants.O_CREAT, mode);
  let offset = (await file.stat()).size;
  for await (const data of readFrom(offset)) {
    requireOwnership();
    for (let at = 0; at < data.length;)
      at += (await file.write(data, at, data.length - at, offset + at)).bytesWritten;
    offset += data.length;
  }
  requireOwnership();
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

function digest(text: string): string {
  return hash('sha256', text).slice(0, 16);
}
