/**
 * Fetches an attempt's `uris` into its sandbox, like the Mesos fetcher. A worker with the task's
 * account fills a staging directory beside the sandboxes, whose contents are moved over once
 * complete. So a failure leaves nothing behind, and the account has no access to the sandbox before
 * the launch.
 */
import { randomUUID } from 'node:crypto';
import { closeSync } from 'node:fs';
import { chown, mkdir, readdir, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { LaunchFailure } from '#actors/ports/processes.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { MIB } from '#protocol/core/units.ts';
import { getUriFileName, parseUri, type Uri } from '#protocol/tasks/spec/uris.ts';
import { makeTraversable } from '../../storage/traversable.ts';
import { toFileError } from '../file-readers/file-errors.ts';
import type { User } from '../host/users.ts';
import { getFullWork } from '../sandbox/layout.ts';
import { TRASH_PREFIX } from '../sandbox/trash.ts';
import { FetchCache } from './cache.ts';
import { type FetchSettings, FIRST_DESCRIPTOR, type Item } from './job.ts';
import { WorkerPool } from './worker-pool.ts';

const URI_DISPLAY_LENGTH_MAX = 300;

export interface FetchLimits {
  readonly cacheBytes: number;
  /** The size limit for an attempt that requests no disk. */
  readonly bytesMax: number;
  readonly timeoutMs: number;
  readonly stallMs: number;
}

export interface FetcherOptions extends FetchLimits {
  readonly sandboxes: string;
  readonly cache: string;
  readonly readZnode: (path: string, signal: AbortSignal) => Promise<Uint8Array>;
  /** Immediately removes a directory under `sandboxes`, if it exists. */
  readonly discard: (directory: string) => void;
}

export interface FetchRequest {
  readonly attemptId: string;
  readonly uris: readonly Uri[];
  /** Undefined for the agent's own account. */
  readonly user: User | undefined;
  /** 0 if the attempt requests no disk. */
  readonly diskMiB: number;
  readonly timeoutMs?: number | undefined;
  /** Names in the sandbox that the agent will write with its own privileges. */
  readonly reserved: readonly string[];
}

export class Fetcher {
  readonly cache: FetchCache;
  private readonly options: FetcherOptions;
  private readonly workers = new WorkerPool();

  constructor(options: FetcherOptions) {
    this.options = options;
    this.cache = new FetchCache(options.cache, options.cacheBytes, this.workers);
  }

  /** Call before the attempt starts any process. Resolves with undefined on success. */
  async fetch(fetch: FetchRequest, cancelled: AbortSignal): Promise<LaunchFailure | undefined> {
    const { sandboxes, discard, bytesMax, stallMs } = this.options;
    const settings = { user: fetch.user, stallMs, bytesMax: fetch.diskMiB * MIB || bytesMax };
    // The trash prefix makes the next agent process delete it after a crash.
    const staging = join(sandboxes, TRASH_PREFIX + randomUUID());
    const work = getFullWork(join(sandboxes, fetch.attemptId));
    const deadline = new AbortController();
    const timeoutMs = Math.min(this.options.timeoutMs, fetch.timeoutMs ?? Number.POSITIVE_INFINITY);
    const timer = setTimeout(() => deadline.abort(timeoutError(timeoutMs)), timeoutMs);
    let current: Uri | undefined;
    try {
      // The directory exists if an earlier agent process fetched the files and ended before the
      // launch.
      discard(work);
      const signal = AbortSignal.any([cancelled, deadline.signal]);
      await this.fill(staging, fetch.uris, settings, signal, (index) => {
        current = fetch.uris[index];
      });
      current = undefined;
      await moveIntoSandbox(staging, work, fetch.reserved);
      return undefined;
    } catch (error) {
      discard(dirname(work));
      return toLaunchFailure(toFileError(error), current, fetch.diskMiB, bytesMax);
    } finally {
      clearTimeout(timer);
      discard(staging);
    }
  }

  private async fill(
    directory: string,
    uris: readonly Uri[],
    settings: FetchSettings,
    signal: AbortSignal,
    onProgress: (index: number) => void,
  ): Promise<void> {
    const descriptors: number[] = [];
    const items: Item[] = [];
    let placing: Item | undefined;
    const began = (index: number) => {
      placing = items[index];
      onProgress(index);
    };
    try {
      for (const [index, uri] of uris.entries()) {
        onProgress(index);
        const item = toItem(uri);
        const { kind, location } = item.source;
        if (kind === 'znode')
          items.push({ ...item, data: await this.options.readZnode(location, signal) });
        else if (uri.cache === true) {
          items.push({ ...item, cached: FIRST_DESCRIPTOR + descriptors.length });
          descriptors.push(await this.cache.open(item, settings, signal));
        } else items.push(item);
      }
      await mkdir(directory, { mode: 0o700 });
      if (settings.user !== undefined) await chown(directory, settings.user.uid, settings.user.gid);
      await this.workers.run({ ...settings, directory, items }, { descriptors, signal, began });
    } catch (error) {
      // Evict a corrupt archive: its server may have a good copy by now.
      if (placing?.cached !== undefined && (error as MesozooError).code === 'NO_FILE')
        this.cache.drop(placing, settings);
      throw error;
    } finally {
      for (const descriptor of descriptors) closeSync(descriptor);
    }
  }
}

function toItem(uri: Uri): Item {
  const { value, checksum, executable = false, extract = true } = uri;
  return { source: parseUri(value)!, name: getUriFileName(uri), checksum, executable, extract };
}

async function moveIntoSandbox(
  staging: string,
  work: string,
  reserved: readonly string[],
): Promise<void> {
  const names = await readdir(staging);
  const taken = names.find((name) => ['stdout', 'stderr', ...reserved].includes(name));
  if (taken !== undefined)
    throw new MesozooError(
      'NO_FILE',
      `they contain "${taken}", a name that is reserved for the task's output or its own files; rename one of them`,
    );
  makeTraversable(dirname(work));
  await mkdir(work, { mode: 0o700 });
  for (const name of names) await rename(join(staging, name), join(work, name));
}

function timeoutError(timeoutMs: number): MesozooError {
  return new MesozooError(
    'TIMEOUT',
    `timed out after ${timeoutMs / 1000} s; check its source, or raise the task's timeout or the agent's --fetch-seconds`,
  );
}

function toLaunchFailure(
  { code, message }: MesozooError,
  uri: Uri | undefined,
  diskMiB: number,
  bytesMax: number,
): LaunchFailure {
  const context = `${uri === undefined ? 'its files' : redactUri(uri.value)} cannot be fetched`;
  if (code !== 'PAYLOAD_TOO_LARGE')
    return { failure: `${context}: ${message}`, reason: 'REASON_CONTAINER_LAUNCH_FAILED' };
  const limit =
    diskMiB > 0
      ? `its ${diskMiB} MiB of disk`
      : `the ${bytesMax / MIB} MiB allowed for a task that requests no disk`;
  return {
    failure: `${context}: the task's files are larger than ${limit}; request more with --disk`,
    reason: 'REASON_CONTAINER_LIMITATION_DISK',
  };
}

/**
 * Strips the password and the query, which may hold a token: a task's failure message is visible to
 * all users.
 */
function redactUri(uri: string): string {
  const url = parseUri(uri)?.kind === 'http' ? new URL(uri) : undefined;
  return (url === undefined ? uri : url.origin + url.pathname).slice(0, URI_DISPLAY_LENGTH_MAX);
}
