/**
 * Downloads that many tasks share: by account, URI and checksum; the one that was used least recently goes first. Users get
 * an open file, so anything may be evicted at any time, and one that is larger than the cache still serves all who wait.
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
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Download, Terms } from './job.ts';
import type { Workers } from './workers.ts';

const UNFINISHED = '.part';
/** What the smallest file takes: so their number has a bound too. */
const BLOCK_BYTES = 4096;

interface Filling {
  readonly bytesMax: number;
  readonly control: AbortController;
  readonly waiting: Set<PromiseWithResolvers<number>>;
}

export class Cache {
  private readonly directory: string;
  private readonly bytesMax: number;
  private readonly workers: Workers;
  /** Bytes by key, the least recently used first. */
  private readonly kept = new Map<string, number>();
  private readonly fillings = new Map<string, Filling>();
  private bytes = 0;

  /** Takes over what is whole in `directory`. */
  constructor(directory: string, bytesMax: number, workers: Workers) {
    this.directory = directory;
    this.bytesMax = bytesMax;
    this.workers = workers;
    const files = (existsSync(directory) ? readdirSync(directory) : [])
      .map((name) => ({ name, found: statSync(join(directory, name)) }))
      .sort((a, b) => a.found.mtimeMs - b.found.mtimeMs);
    for (const { name, found } of files)
      if (name.endsWith(UNFINISHED)) this.remove(name);
      else this.keep(name, found.size);
  }

  /** Resolves with a descriptor, which the caller closes. Rejects as `Workers.run`. */
  async open(download: Download, terms: Terms, signal: AbortSignal): Promise<number> {
    signal.throwIfAborted();
    const key = keyOf(download, terms);
    const path = join(this.directory, key);
    if (this.kept.has(key) && existsSync(path)) {
      this.keep(key, this.kept.get(key)!);
      utimesSync(path, new Date(), new Date());
      return openSync(path, 'r');
    }
    const filling = this.fillings.get(key) ?? this.fill(key, download, terms);
    const waiter = Promise.withResolvers<number>();
    filling.waiting.add(waiter);
    const leave = () => {
      filling.waiting.delete(waiter);
      waiter.reject(signal.reason);
      if (filling.waiting.size > 0) return;
      this.fillings.delete(key);
      filling.control.abort();
    };
    signal.addEventListener('abort', leave);
    try {
      return await waiter.promise;
    } catch (error) {
      // Too large for the one who began it need not be too large for this one.
      const wasTooLarge = error instanceof MesozooError && error.code === 'PAYLOAD_TOO_LARGE';
      if (wasTooLarge && terms.bytesMax > filling.bytesMax)
        return this.open(download, terms, signal);
      throw error;
    } finally {
      signal.removeEventListener('abort', leave);
    }
  }

  /** It has turned out to be of no use. */
  drop(download: Download, terms: Terms): void {
    this.remove(keyOf(download, terms));
  }

  /** At least so many bytes, or all. */
  evict(bytes: number): void {
    const wantedBytes = this.bytes - bytes;
    for (const key of this.kept.keys()) {
      if (this.bytes <= wantedBytes) return;
      this.remove(key);
    }
  }

  private fill(key: string, download: Download, terms: Terms): Filling {
    const { directory } = this;
    const control = new AbortController();
    const { signal } = control;
    const filling: Filling = { bytesMax: terms.bytesMax, control, waiting: new Set() };
    const [draft, path] = [join(directory, randomUUID() + UNFINISHED), join(directory, key)];
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const descriptor = openSync(draft, 'wx', 0o600);
    const run = async () => {
      try {
        await this.workers.run(
          { ...terms, directory, download },
          { descriptors: [descriptor], signal },
        );
        renameSync(draft, path);
        for (const waiter of filling.waiting) waiter.resolve(openSync(path, 'r'));
        this.keep(key, statSync(path).size);
      } finally {
        if (this.fillings.get(key) === filling) this.fillings.delete(key);
        closeSync(descriptor);
        rmSync(draft, { force: true });
      }
    };
    this.fillings.set(key, filling);
    run().catch((error) => {
      for (const waiter of filling.waiting) waiter.reject(error);
    });
    return filling;
  }

  private keep(key: string, size: number): void {
    const bytes = Math.max(size, BLOCK_BYTES);
    this.forget(key);
    this.kept.set(key, bytes);
    this.bytes += bytes;
    if (bytes > this.bytesMax) this.remove(key);
    else this.evict(this.bytes - this.bytesMax);
  }

  private remove(key: string): void {
    this.forget(key);
    rmSync(join(this.directory, key), { force: true });
  }

  private forget(key: string): void {
    this.bytes -= this.kept.get(key) ?? 0;
    this.kept.delete(key);
  }
}

function keyOf({ source, checksum }: Download, { user }: Terms): string {
  return createHash('sha256')
    .update(JSON.stringify([user?.uid, source.location, checksum]))
    .digest('hex');
}
