/** Remembers the hashes of a directory's files, so that a file is read only after a change. */
import { hash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { tryParseJson } from '#protocol/core/codec.ts';
import { CHUNK_BYTES, hashPattern, type ObjectHash } from '#protocol/sources/objects.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { succeeds, tryReadText } from '#runtime/basics/try-read.ts';
import type { Environment } from './list.ts';

/**
 * A second write within one tick of the file system's clock leaves the times as they are. So, as in
 * git's index, a file that has just changed is not remembered. FAT has the longest tick, of 2 s.
 */
const SETTLED_AFTER_MS = 3_000;
const UNUSED_AFTER_MS = 30 * 24 * 3_600_000;

/** Changes with each write. A program can set the time of modification back, but not the other. */
export function toStamp({ ino, size, mtimeMs, ctimeMs }: Stats): string {
  return `${ino} ${size} ${mtimeMs} ${ctimeMs}`;
}

/** A cache that is missing, damaged or read-only costs only time. */
export class HashCache {
  private readonly file: string;
  private readonly settledBeforeMs = Date.now() - SETTLED_AFTER_MS;
  /** The hashes of a file's chunks, by its stamp and path. */
  private readonly stored: Readonly<Record<string, unknown>>;
  private readonly current: Record<string, readonly ObjectHash[]> = {};
  private hasNews = false;

  constructor(root: string, env: Environment) {
    const home = env.XDG_CACHE_HOME || join(getHomeDirectory(), '.cache');
    this.file = join(home, 'mesozoo/sources', `${hash('sha256', root).slice(0, 32)}.json`);
    this.stored = Object(tryParseJson(tryReadText(this.file) ?? '{}'));
  }

  get(path: string, stats: Stats): readonly ObjectHash[] | undefined {
    const key = `${toStamp(stats)} ${path}`;
    const chunks = this.stored[key];
    const isWhole =
      Array.isArray(chunks) &&
      chunks.length === Math.ceil(stats.size / CHUNK_BYTES) &&
      chunks.every((one) => hashPattern.test(one));
    if (!isWhole) return undefined;
    this.current[key] = chunks;
    return chunks;
  }

  /** The file must have been read after this cache was created. */
  set(path: string, stats: Stats, chunks: readonly ObjectHash[]): void {
    if (Math.max(stats.mtimeMs, stats.ctimeMs) >= this.settledBeforeMs) return;
    this.current[`${toStamp(stats)} ${path}`] = chunks;
    this.hasNews = true;
  }

  save(): void {
    if (!this.hasNews) return;
    const temporary = `${this.file}.${process.pid}`;
    succeeds(() => {
      mkdirSync(dirname(this.file), { recursive: true, mode: 0o700 });
      if (!existsSync(this.file)) removeUnused(dirname(this.file));
      writeFileSync(temporary, JSON.stringify(this.current), { mode: 0o600 });
      renameSync(temporary, this.file);
    });
  }
}

/** A pipeline may send from a new directory each time. */
function removeUnused(directory: string): void {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    if (statSync(path).mtimeMs < Date.now() - UNUSED_AFTER_MS) rmSync(path, { force: true });
  }
}
