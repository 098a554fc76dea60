import {
  fstatSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { storageConformance } from '#tests/conformance/storage.ts';
import { openFileStorage } from './files.ts';

const disk = vi.hoisted(() => ({
  beforeStat: (_path: unknown): void => undefined,
  afterSync: (_descriptor: number): void => undefined,
  writtenAt: [] as unknown[],
  /** Intercepts the next asynchronous sync. */
  holdSync: undefined as ((sync: () => void) => void) | undefined,
  syncFails: false,
  takeFailure() {
    const fails = this.syncFails;
    this.syncFails = false;
    return fails
      ? Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO' })
      : undefined;
  },
}));
vi.mock('node:fs', async (original) => {
  const actual = await original<typeof import('node:fs')>();
  return {
    ...actual,
    statSync: (...args: Parameters<typeof actual.statSync>) => {
      disk.beforeStat(args[0]);
      return actual.statSync(...args);
    },
    writeSync: (...args: [number, Uint8Array, number, number, number]) => {
      disk.writtenAt.push(args[4]);
      return actual.writeSync(...args);
    },
    fdatasync: (descriptor: number, done: (error: Error | null) => void) => {
      const failure = disk.takeFailure();
      const { holdSync = (sync) => sync() } = disk;
      disk.holdSync = undefined;
      if (failure === undefined) holdSync(() => actual.fdatasync(descriptor, done));
      else done(failure);
    },
    fsyncSync: (descriptor: number) => {
      actual.fsyncSync(descriptor);
      disk.afterSync(descriptor);
    },
  };
});

const directories: string[] = [];
function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-files-'));
  directories.push(directory);
  return directory;
}
function descriptorsIn(directory: string): string[] {
  return readdirSync('/proc/self/fd').filter((descriptor) => {
    try {
      return readlinkSync(`/proc/self/fd/${descriptor}`).startsWith(directory);
    } catch {
      // The descriptor used for the listing itself.
      return false;
    }
  });
}
afterEach(() => {
  disk.beforeStat = () => undefined;
  disk.afterSync = () => undefined;
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true });
});

storageConformance('a directory of files', async () => {
  const directory = temporaryDirectory();
  const storage = openFileStorage(directory);
  return {
    storage,
    async settle() {
      // Callbacks may enqueue more operations, so repeat until a final marker completes alone.
      for (let rounds = 0; rounds < 5; rounds += 1)
        await new Promise<void>((resolve) => storage.remove('marker', () => resolve()));
    },
    async reopen() {
      await storage.close();
      return openFileStorage(directory);
    },
  };
});

describe('files', () => {
  const bytes = new TextEncoder().encode('x');

  it('creates the directory and its parents', async () => {
    const storage = openFileStorage(join(temporaryDirectory(), 'a', 'b'));
    expect(storage.list()).toEqual([]);
    await storage.close();
  });

  it('removes a half-written temporary file, and never lists it', async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, '.new-meta'), 'half');
    const storage = openFileStorage(directory);
    expect(storage.list()).toEqual([]);
    expect(readdirSync(directory)).toEqual([]);
    await storage.close();
  });

  it('leaks no descriptor of a removed large file or an abandoned atomic file', async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, 'large'), new Uint8Array(5 * 1024 * 1024));
    const storage = openFileStorage(directory);
    const draft = storage.createAtomic('other');
    await new Promise((taken) => draft.append([new Uint8Array(9000)], taken));
    expect(descriptorsIn(directory)).not.toEqual([]);
    draft.abandon();
    storage.remove('large', () => undefined);
    await storage.close();
    expect(readdirSync(directory)).toEqual([]);
    expect(descriptorsIn(directory)).toEqual([]);
  });

  it('rejects calls on an ended atomic writer, and abandons an unfinished one on close', async () => {
    const directory = temporaryDirectory();
    const storage = openFileStorage(directory);
    const [abandoned, left] = [storage.createAtomic('a'), storage.createAtomic('b')];
    left.append([new Uint8Array(9000)], () => undefined);
    abandoned.abandon();
    expect(() => abandoned.finish(() => undefined)).toThrow('has ended');
    await storage.close();
    expect(() => left.finish(() => undefined)).toThrow('has ended');
    expect([...readdirSync(directory), ...descriptorsIn(directory)]).toEqual([]);
  });

  it('keeps writing while an atomic file waits for the disk and a large file is being freed', async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, 'large'), new Uint8Array(5 * 1024 * 1024));
    const storage = openFileStorage(directory);
    const goOn = new Promise<() => void>((resolve) => {
      disk.holdSync = resolve;
    });
    const draft = storage.createAtomic('snapshot');
    draft.append([bytes], () => undefined);
    draft.finish(() => undefined);
    const sync = await goOn;
    storage.remove('large', () => undefined);
    await new Promise((saved) => storage.append('log', [bytes], saved));
    expect(storage.list()).toEqual([{ name: 'log', bytes: 1 }]);
    expect(descriptorsIn(join(directory, 'large'))).toHaveLength(1);
    sync();
    await storage.close();
    expect(storage.list().map(({ name }) => name)).toEqual(['log', 'snapshot']);
  });

  it('omits a file that disappears during the listing', async () => {
    const directory = temporaryDirectory();
    for (const name of ['a', 'b']) writeFileSync(join(directory, name), 'x');
    const storage = openFileStorage(directory);
    disk.beforeStat = (path) => {
      if (path === join(directory, 'a')) unlinkSync(join(directory, 'a'));
    };
    expect(storage.list()).toEqual([{ name: 'b', bytes: 1 }]);
    await storage.close();
  });

  it('syncs the file and its directory entry on truncation', async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, 'log'), 'good torn');
    const storage = openFileStorage(directory);
    const synced: string[] = [];
    disk.afterSync = (descriptor) => {
      synced.push(fstatSync(descriptor).isDirectory() ? 'directory' : 'file');
    };
    storage.truncate('log', 4);
    expect(synced).toEqual(['file', 'directory']);
    await storage.close();
  });

  it('reports a full disk as DISK_FULL, and nothing is written to any file after it', async () => {
    const directory = temporaryDirectory();
    symlinkSync('/dev/full', join(directory, 'log'));
    const storage = openFileStorage(directory);
    const codes: (string | undefined)[] = [];
    await new Promise<void>((resolve) => {
      storage.append('log', [bytes], (failure) => codes.push(failure?.code));
      storage.append('other', [bytes], (failure) => codes.push(failure?.code));
      storage.replace('identity', bytes, (failure) => codes.push(failure?.code));
      storage.append('log', [bytes], (failure) => {
        codes.push(failure?.code);
        resolve();
      });
    });
    expect(codes).toEqual(['DISK_FULL', 'DISK_FULL', 'DISK_FULL', 'DISK_FULL']);
    expect(readdirSync(directory)).toEqual(['log']);
    await storage.close();
  });

  it('reports a failed sync of a file that it opens as DISK_FAILED, and nothing is written after it', async () => {
    const bytes = new Uint8Array(1);
    const directory = temporaryDirectory();
    const storage = openFileStorage(directory);
    const codes: (string | undefined)[] = [];
    const append = (name: string) =>
      new Promise<void>((resolve) => {
        storage.append(name, [bytes], (failure) => {
          codes.push(failure?.code);
          resolve();
        });
      });
    writeFileSync(join(directory, 'log'), bytes);
    disk.syncFails = true;
    for (const name of ['log', 'log', 'other']) await append(name);
    expect(codes).toEqual(['DISK_FAILED', 'DISK_FAILED', 'DISK_FAILED']);
    expect(storage.list()).toEqual([{ name: 'log', bytes: 2 }]);
    await storage.close();
  });

  it('rewrites in place the bytes that may exist only in the page cache', async () => {
    const directory = temporaryDirectory();
    writeFileSync(join(directory, 'log'), 'sure doubtful torn');
    const storage = openFileStorage(directory);
    disk.writtenAt.length = 0;
    storage.truncate('log', 13, 5);
    expect(disk.writtenAt).toEqual([5]);
    expect(Buffer.from(storage.read('log')).toString()).toBe('sure doubtful');
    await storage.close();
  });

  it('writes to more files than it keeps open', async () => {
    const storage = openFileStorage(temporaryDirectory());
    for (let round = 0; round < 2; round += 1)
      for (let index = 0; index < 40; index += 1)
        storage.append(`file-${index}`, [bytes], () => undefined);
    await storage.close();
    expect(storage.list()).toHaveLength(40);
    expect(storage.list().every((file) => file.bytes === 2)).toBe(true);
  });

  it('writes thousands of buffers in one call', async () => {
    const storage = openFileStorage(temporaryDirectory());
    const failures: unknown[] = [];
    storage.append('log', Array(5000).fill(bytes), (failure) => failures.push(failure));
    await storage.close();
    expect(failures).toEqual([undefined]);
    expect(storage.read('log')).toHaveLength(5000);
  });
});
