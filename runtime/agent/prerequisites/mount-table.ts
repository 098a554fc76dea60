/**
 * Remembers where this host has had file systems. A mount point whose file system is missing (a
 * *bare* one) looks like any other directory, and tasks would write to the disk below it. It reads
 * only the kernel's table, which answers even if a file system hangs.
 */
import { appendFileSync, readlinkSync } from 'node:fs';
import { resolve } from 'node:path';
import { tryRead, tryReadText } from '../../basics/try-read.ts';
import { replaceFileSync } from '../../storage/blocking-files.ts';

/** A burst of launches shares one reading. */
const READING_TTL_MS = 20;
/** These are remembered even before a task has used them. */
const REMOTE_TYPE = /^(nfs4?|cifs|smb3|ceph|lustre|gpfs|beegfs|virtiofs|fuse(\..*)?)$/;
/** A network mount may cover a local one, which cannot stand in for it. */
const REMOTE_SUFFIX = ' (remote)';
/** These serve their purpose with or without a file system of their own. */
const TEMPORARY_DIRECTORIES = ['/tmp', '/var/tmp'];

/** Backup tools and container engines mount under a new name each time. */
const UNMOUNTED_MAX = 1000;

interface Mount {
  readonly id: string;
  readonly point: string;
  readonly type: string;
}

export class MountTable {
  /** Has one mount point on each line, followed by `REMOTE_SUFFIX` for a network mount. */
  readonly file: string;
  private table = '';
  private mounts: readonly Mount[] = [];
  private remembered: string[] = [];
  private readAtMs = Number.NEGATIVE_INFINITY;

  constructor(file: string) {
    this.file = file;
    this.read();
  }

  /** Returns the mounts above a path, and remembers them. */
  listAbove(path: string): Mount[] {
    this.read();
    const target = this.followTopLink(path);
    const above = this.mounts.filter(({ point }) => contains(point, target));
    this.remember(above);
    return above;
  }

  /** Returns a remembered mount point above the path that has no file system now. */
  findBare(path: string): string | undefined {
    const above = this.listAbove(path);
    // The automounter may have taken over a remembered mount point.
    if (above.some(({ type }) => type === 'autofs')) return undefined;
    const sound = [...TEMPORARY_DIRECTORIES, ...above.flatMap((one) => [one.point, toLine(one)])];
    const target = this.followTopLink(path);
    return this.remembered
      .filter((line) => !sound.includes(line))
      .map((line) => line.replace(REMOTE_SUFFIX, ''))
      .find((point) => contains(point, target));
  }

  /** Follows a link such as /home -> /nfs/home. Reading a deeper one, or a mount point, may hang. */
  private followTopLink(path: string): string {
    const absolute = resolve(path);
    const [, top, rest] = /^(\/[\w.-]+)(\/.*|)$/s.exec(absolute) ?? [];
    if (top === undefined || this.table.includes(` ${top} `)) return absolute;
    // Reading fails if `top` is no link.
    return tryRead(() => resolve('/', readlinkSync(top) + rest)) ?? absolute;
  }

  private read(): void {
    if (performance.now() - this.readAtMs < READING_TTL_MS) return;
    this.readAtMs = performance.now();
    this.table = tryReadText('/proc/self/mountinfo') ?? '';
    const all = this.table.split('\n').flatMap(parseMount);
    // The automounter removes its mounts when they are idle.
    const automatic = all.filter(({ type }) => type === 'autofs');
    this.mounts = all.filter(
      (one) => one.type === 'autofs' || !automatic.some(({ point }) => contains(point, one.point)),
    );
    this.remembered = tryReadText(this.file)?.split('\n').filter(Boolean) ?? [];
    this.remember(this.mounts.filter(({ type }) => REMOTE_TYPE.test(type)));
  }

  private remember(mounts: readonly Mount[]): void {
    try {
      for (const line of mounts.map(toLine)) {
        if (this.remembered.includes(line)) continue;
        appendFileSync(this.file, `${line}\n`);
        this.remembered.push(line);
        this.forgetSurplus();
      }
    } catch {
      // The disk is full. A later call tries again.
    }
  }

  /**
   * Forgets the newest of the missing mounts. The oldest are those that last, such as /home, and one
   * of them may be missing just now because its server is down.
   */
  private forgetSurplus(): void {
    const mounted = new Set(this.mounts.map(toLine));
    const surplus = this.remembered.filter((line) => !mounted.has(line)).slice(UNMOUNTED_MAX);
    if (surplus.length === 0) return;
    this.remembered = [...new Set(this.remembered).difference(new Set(surplus))];
    replaceFileSync(this.file, `${this.remembered.join('\n')}\n`, { isSynced: true });
  }
}

/** Parses a line of proc_pid_mountinfo(5). Leaves out the root, and the mounts of users and their sessions. */
function parseMount(line: string): Mount[] {
  const [, id, point, type] = /^(\d+) \S+ \S+ \S+ (\/\S+) .* - (\S+)/.exec(line) ?? [];
  if (point === undefined || point.startsWith('/run/') || /,user_id=[1-9]/.test(line)) return [];
  return [{ id: id!, point: point.replaceAll('\\040', ' '), type: type! }];
}

function toLine({ point, type }: Mount): string {
  return REMOTE_TYPE.test(type) ? point + REMOTE_SUFFIX : point;
}

function contains(directory: string, path: string): boolean {
  return `${path}/`.startsWith(`${directory}/`);
}
