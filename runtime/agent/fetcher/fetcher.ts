/**
 * Brings an attempt's `uris` into its sandbox. A worker with the task's account fills a draft beside the sandboxes; what is
 * in it is moved over when all is whole. So a failure leaves nothing, and the sandbox itself is not the account's before
 * the launch gives it away.
 */
import { randomUUID } from 'node:crypto';
import { closeSync } from 'node:fs';
import { chown, mkdir, readdir, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { LaunchFailure } from '../../../actors/ports/processes.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { fileNameOf, sourceOf, type Uri } from '../../../protocol/tasks/spec/uris.ts';
import { makePassable } from '../host/passable.ts';
import type { User } from '../processes/linux/users.ts';
import { workDirectory } from '../processes/sandbox/runs.ts';
import { TRASH_PREFIX } from '../processes/sandbox/trash.ts';
import { fileError } from '../task-files/failures.ts';
import { Cache } from './cache.ts';
import { FIRST_DESCRIPTOR, type Item, type Terms } from './job.ts';
import { Workers } from './workers.ts';

const MIB = 1024 * 1024;
const SHOWN_MAX = 300;

export interface FetchBounds {
  readonly cacheBytes: number;
  /** For an attempt that names no disk. */
  readonly bytesMax: number;
  readonly timeoutMs: number;
  readonly stallMs: number;
}

export interface FetcherOptions extends FetchBounds {
  readonly sandboxes: string;
  readonly cache: string;
  readonly readZnode: (path: string, signal: AbortSignal) => Promise<Uint8Array>;
  /** Takes a directory in `sandboxes` away at once, if it is there. */
  readonly discard: (directory: string) => void;
}

export interface Fetch {
  readonly attemptId: string;
  readonly uris: readonly Uri[];
  /** Undefined: the agent's own. */
  readonly user: User | undefined;
  /** 0: it names none. */
  readonly diskMiB: number;
  readonly timeoutMs?: number | undefined;
  /** Names in the sandbox that the agent will write to with its own rights. */
  readonly reserved: readonly string[];
}

export class Fetcher {
  readonly cache: Cache;
  private readonly options: FetcherOptions;
  private readonly workers = new Workers();

  constructor(options: FetcherOptions) {
    this.options = options;
    this.cache = new Cache(options.cache, options.cacheBytes, this.workers);
  }

  /** For an attempt of which nothing has been started. Resolves with undefined when all is there. */
  async fetch(fetch: Fetch, cancelled: AbortSignal): Promise<LaunchFailure | undefined> {
    const { sandboxes, discard, bytesMax, stallMs } = this.options;
    const terms = { user: fetch.user, stallMs, bytesMax: fetch.diskMiB * MIB || bytesMax };
    // By this name the next agent removes it, should this one die.
    const draft = join(sandboxes, TRASH_PREFIX + randomUUID());
    const work = workDirectory(join(sandboxes, fetch.attemptId));
    const late = new AbortController();
    const timeoutMs = Math.min(this.options.timeoutMs, fetch.timeoutMs ?? Number.POSITIVE_INFINITY);
    const timer = setTimeout(() => late.abort(tooLate(timeoutMs)), timeoutMs);
    let current: Uri | undefined;
    try {
      discard(work);
      const signal = AbortSignal.any([cancelled, late.signal]);
      await this.fill(draft, fetch.uris, terms, signal, (index) => {
        current = fetch.uris[index];
      });
      current = undefined;
      await moveOver(draft, work, fetch.reserved);
      return undefined;
    } catch (error) {
      discard(dirname(work));
      return failureOf(fileError(error), current, fetch.diskMiB, bytesMax);
    } finally {
      clearTimeout(timer);
      discard(draft);
    }
  }

  private async fill(
    directory: string,
    uris: readonly Uri[],
    terms: Terms,
    signal: AbortSignal,
    tell: (index: number) => void,
  ): Promise<void> {
    const descriptors: number[] = [];
    const items: Item[] = [];
    let placing: Item | undefined;
    const began = (index: number) => {
      placing = items[index];
      tell(index);
    };
    try {
      for (const [index, uri] of uris.entries()) {
        tell(index);
        const item = itemOf(uri);
        const { kind, location } = item.source;
        if (kind === 'znode')
          items.push({ ...item, data: await this.options.readZnode(location, signal) });
        else if (uri.cache === true) {
          items.push({ ...item, cached: FIRST_DESCRIPTOR + descriptors.length });
          descriptors.push(await this.cache.open(item, terms, signal));
        } else items.push(item);
      }
      await mkdir(directory, { mode: 0o700 });
      if (terms.user !== undefined) await chown(directory, terms.user.uid, terms.user.gid);
      await this.workers.run({ ...terms, directory, items }, { descriptors, signal, began });
    } catch (error) {
      // A damaged archive is not to be served again when its server has a good one.
      if (placing?.cached !== undefined && (error as MesozooError).code === 'NO_FILE')
        this.cache.drop(placing, terms);
      throw error;
    } finally {
      for (const descriptor of descriptors) closeSync(descriptor);
    }
  }
}

function itemOf(uri: Uri): Item {
  const { value, checksum, executable = false, extract = true } = uri;
  return { source: sourceOf(value)!, name: fileNameOf(uri), checksum, executable, extract };
}

async function moveOver(draft: string, work: string, reserved: readonly string[]): Promise<void> {
  const names = await readdir(draft);
  const taken = names.find((name) => ['stdout', 'stderr', ...reserved].includes(name));
  if (taken !== undefined)
    throw new MesozooError(
      'NO_FILE',
      `they bring "${taken}", a name that its output or its own files have; rename one`,
    );
  makePassable(dirname(work));
  await mkdir(work, { mode: 0o700 });
  for (const name of names) await rename(join(draft, name), join(work, name));
}

function tooLate(timeoutMs: number): MesozooError {
  return new MesozooError(
    'TIMEOUT',
    `it was not there after ${timeoutMs / 1000} s; check its source, or raise the task's timeout or the agent's --fetch-seconds`,
  );
}

function failureOf(
  { code, message }: MesozooError,
  uri: Uri | undefined,
  diskMiB: number,
  bytesMax: number,
): LaunchFailure {
  const about = `${uri === undefined ? 'its files' : shown(uri.value)} cannot be fetched`;
  if (code !== 'PAYLOAD_TOO_LARGE')
    return { failure: `${about}: ${message}`, reason: 'REASON_CONTAINER_LAUNCH_FAILED' };
  const bound =
    diskMiB > 0
      ? `its ${diskMiB} MiB of disk`
      : `the ${bytesMax / MIB} MiB of one that names no disk`;
  return {
    failure: `${about}: the task's files are larger than ${bound}; ask for more (--disk)`,
    reason: 'REASON_CONTAINER_LIMITATION_DISK',
  };
}

/** Everybody sees why a task has failed: so without password and query, which may be a token. */
function shown(uri: string): string {
  const url = sourceOf(uri)?.kind === 'http' ? new URL(uri) : undefined;
  return (url === undefined ? uri : url.origin + url.pathname).slice(0, SHOWN_MAX);
}
