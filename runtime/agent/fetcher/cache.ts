/**
 * An LRU cache of downloads, keyed by account, URI and checksum. Callers get an open descriptor, so
 * an entry can be evicted at any time, and a download larger than the cache still serves all its
 * waiters.
 */

import { createHash, randomUUID } from 'node:crypto';
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { succeeds } from '../../basics/try-read.ts';
import type { Download, FetchSettings } from './job.ts';
import type { WorkerPool } from './worker-pool.ts';

const PARTIAL_SUFFIX = '.part';
/** The minimum size charged for a file, which also limits the number of entries. */
const BLOCK_BYTES = 4096;

interface PendingDownload {
  readonly bytesMax: number;
  readonly control: AbortController;
  readonly waiting: Set<PromiseWithResolvers<number>>;
}

export class FetchCache {
  private readonly directory: string;
  private readonly bytesMax: number;
  private readonly workers: WorkerPool;
  /** Sizes in bytes by key, least recently used first. */
  private readonly sizes = new Map<string, number>();
  private readonly pendingDownloads = new Map<string, PendingDownload>();
  private bytes = 0;

  /** Adopts the complete downloads in `directory` and deletes partial ones. */
  constructor(directory: string, bytesMax: number, workers: WorkerPool) {
    this.directory = directory;
    this.bytesMax = bytesMax;
    this.workers = workers;
    const files = (existsSync(directory) ? readdirSync(directory) : [])
      .map((name) => ({ name, found: statSync(join(directory, name)) }))
      .sort((a, b) => a.found.mtimeMs - b.found.mtimeMs);
    for (const { name, found } of files)
      if (name.endsWith(PARTIAL_SUFFIX)) succeeds(() => this.remove(name));
      else this.touch(name, found.size);
  }

  /** Resolves with a descriptor, which the caller closes. Rejects like `WorkerPool.run`. */
  async open(download: Download, settings: FetchSettings, signal: AbortSignal): Promise<number> {
    signal.throwIfAborted();
    const key = buildKey(download, settings);
    const path = join(this.directory, key);
    if (this.sizes.has(key) && existsSync(path)) {
      this.touch(key, this.sizes.get(key)!);
      utimesSync(path, new Date(), new Date());
      return openSync(path, 'r');
    }
    const pending = this.pendingDownloads.get(key) ?? this.fill(key, download, settings);
    const waiter = Promise.withResolvers<number>();
    pending.waiting.add(waiter);
    const leave = () => {
      pending.waiting.delete(waiter);
      waiter.reject(signal.reason);
      if (pending.waiting.size > 0) return;
      this.pendingDownloads.delete(key);
      pending.control.abort();
    };
    signal.addEventListener('abort', leave);
    try {
      return await waiter.promise;
    } catch (error) {
      // The download exceeded the limit of the task that started it; this task's limit may be
      // higher.
      const wasTooLarge = error instanceof MesozooError && error.code === 'PAYLOAD_TOO_LARGE';
      if (wasTooLarge && settings.bytesMax > pending.bytesMax)
        return this.open(download, settings, signal);
      throw error;
    } finally {
      signal.removeEventListener('abort', leave);
    }
  }

  /** Removes an entry that proved unusable. */
  drop(download: Download, settings: FetchSettings): void {
    this.remove(buildKey(download, settings));
  }

  /** Evicts at least `bytes`, or everything. */
  evict(bytes: number): void {
    const targetBytes = this.bytes - bytes;
    for (const key of this.sizes.keys()) {
      if (this.bytes <= targetBytes) return;
      this.remove(key);
    }
  }

  private fill(key: string, download: Download, settings: FetchSettings): PendingDownload {
    const { directory } = this;
    const control = new AbortController();
    const { signal } = control;
    const pending: PendingDownload = { bytesMax: settings.bytesMax, control, waiting: new Set() };
    const [partial, path] = [join(directory, randomUUID() + PARTIAL_SUFFIX), join(directory, key)];
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const descriptor = openSync(partial, 'wx', 0o600);
    const run = async () => {
      try {
        await this.workers.run(
          { ...settings, directory, download },
          { descriptors: [descriptor], signal },
        );
        renameSync(partial, path);
        for (const waiter of pending.waiting) waiter.resolve(openSync(path, 'r'));
        this.touch(key, statSync(path).size);
      } finally {
        // If all waiters have left, a later task may have begun a new download under this key.
        if (this.pendingDownloads.get(key) === pending) this.pendingDownloads.delete(key);
        closeSync(descriptor);
        rmSync(partial, { force: true });
      }
    };
    this.pendingDownloads.set(key, pending);
    run().catch((error) => {
      for (const waiter of pending.waiting) waiter.reject(error);
    });
    return pending;
  }

  private touch(key: string, size: number): void {
    const bytes = Math.max(size, BLOCK_BYTES);
    this.forget(key);
    this.sizes.set(key, bytes);
    this.bytes += bytes;
    if (bytes > this.bytesMax) this.remove(key);
    else this.evict(this.bytes - this.bytesMax);
  }

  private remove(key: string): void {
    this.forget(key);
    rmSync(join(this.directory, key), { force: true });
  }

  private forget(key: string): void {
    this.bytes -= this.sizes.get(key) ?? 0;
    this.sizes.delete(key);
  }
}

function buildKey({ source, checksum }: Download, { user }: FetchSettings): string {
  return createHash('sha256')
    .update(JSON.stringify([user?.uid, source.location, checksum]))
    .digest('hex');
}
