import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { SaveCallback } from '#actors/ports/actor.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { openFileStorage } from './files.ts';

const disk = vi.hoisted(() => ({
  calls: [] as string[],
  writeError: undefined as string | undefined,
  /** Fails a write whose bytes have reached the page cache. */
  syncError: undefined as string | undefined,
  takenBytesMax: undefined as number | undefined,
}));
vi.mock('node:fs', async (original) => {
  const actual = await original<typeof import('node:fs')>();
  const { promisify } = await import('node:util');
  const { errno } = (await import('node:os')).constants;
  // Node has no name for EDQUOT, and reports it by its number.
  const failure = (name: string) => {
    const number = -errno[name as keyof typeof errno];
    const code = name === 'EDQUOT' ? `Unknown system error ${number}` : name;
    return Object.assign(new Error(code), { code, errno: number });
  };
  const write = (where: string, descriptor: number, pieces: Uint8Array[], at: number) => {
    if (disk.writeError !== undefined) throw failure(disk.writeError);
    const info = actual.readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8');
    const isSynced =
      Number.parseInt(/^flags:\s+(\d+)/m.exec(info)![1]!, 8) & actual.constants.O_DSYNC;
    disk.calls.push(`${isSynced ? 'synced-' : ''}write${where}`);
    const taken = disk.takenBytesMax ? [pieces[0]!.subarray(0, disk.takenBytesMax)] : pieces;
    const bytesWritten = actual.writevSync(descriptor, taken, at);
    if (disk.syncError !== undefined) throw failure(disk.syncError);
    return bytesWritten;
  };
  type Write = [number, Uint8Array[], number];
  const writeLater = async (...args: Write) => ({ bytesWritten: write('-in-pool', ...args) });
  return {
    ...actual,
    writevSync: (...args: Write) => write('', ...args),
    writev: Object.assign(() => undefined, { [promisify.custom]: writeLater }),
    fdatasync: (_: number, done: () => void) => {
      disk.calls.push('sync');
      done();
    },
  };
});

const BLOCK = 4096;
const LARGE = 256 * BLOCK;

beforeEach(() => {
  Object.assign(disk, {
    calls: [],
    writeError: undefined,
    syncError: undefined,
    takenBytesMax: undefined,
  });
});

describe('writes', () => {
  function directory(awaitSpace?: () => Promise<void>) {
    const path = mkdtempSync(join(tmpdir(), 'mesozoo-'));
    const storage = openFileStorage(path, awaitSpace);
    onTestFinished(async () => {
      await storage.close();
      rmSync(path, { recursive: true });
    });
    const done = (ask: (saved: SaveCallback) => void) =>
      new Promise<string | undefined>((resolve) => ask((failure) => resolve(failure?.code)));
    return {
      path,
      storage,
      done,
      write: (at: number, ...pieces: Uint8Array[]) =>
        done((saved) => storage.write('log', at, pieces, saved)),
      content: (name = 'log') => readFileSync(join(path, name)),
    };
  }

  it('are each synced, and use the thread pool whatever their size', async () => {
    const { write, content } = directory();
    await write(0, Buffer.from('head'));
    await write(4, Buffer.alloc(5000, 1), Buffer.alloc(LARGE - 5004));
    await write(5004, Buffer.alloc(100, 2));
    await write(5104, Buffer.alloc(LARGE, 3), Buffer.alloc(LARGE - 5104));
    expect(disk.calls.join(' ')).toBe(
      `synced-write-in-pool sync${' synced-write-in-pool'.repeat(3)}`,
    );
    const parts = [
      Buffer.from('head'),
      Buffer.alloc(5000, 1),
      Buffer.alloc(100, 2),
      Buffer.alloc(LARGE, 3),
    ];
    expect(content().equals(Buffer.concat(parts, 2 * LARGE))).toBe(true);
  });

  it('also sync what an earlier process has left in the file', async () => {
    const { path, write } = directory();
    writeFileSync(join(path, 'log'), 'head');
    await write(4, Buffer.from('one'));
    await write(7, Buffer.from('two'));
    expect(disk.calls).toEqual(['synced-write-in-pool', 'sync', 'synced-write-in-pool']);
  });

  it('continue after a short write', async () => {
    const { write, content } = directory();
    await write(0, Buffer.from('head'));
    disk.takenBytesMax = BLOCK;
    const bytes = Buffer.alloc(3 * BLOCK - 4, 'five.');
    await write(4, bytes);
    expect(content().equals(Buffer.concat([Buffer.from('head'), bytes]))).toBe(true);
  });

  it('give the same content as a model, mixed with appends, truncations, renames and another file', async () => {
    const { storage, done, content } = directory();
    const random = new SeededRandom('writes');
    const upTo = (most: number) => Math.floor(random.next() * (most + 1));
    const models = new Map([
      ['a', Buffer.alloc(0)],
      ['b', Buffer.alloc(0)],
    ]);
    for (const name of models.keys()) await done((saved) => storage.append(name, [], saved));
    for (let step = 0; step < 600; step++) {
      const name = random.pick(['a', 'a', 'a', 'a', 'b']);
      const before = models.get(name)!;
      const kind = random.pick([...Array(12).fill('write'), 'append', 'cut', 'rename']);
      const at = kind === 'append' ? before.length : before.length - upTo(before.length / 2);
      const toBorder = BLOCK - (at % BLOCK) + BLOCK * upTo(3);
      const bytes = Buffer.alloc(random.pick([upTo(200), upTo(9000), toBorder]), 1 + (step % 255));
      const pieces = [bytes.subarray(0, 7), bytes.subarray(7)];
      let after = Buffer.concat([
        before.subarray(0, at),
        bytes,
        before.subarray(at + bytes.length),
      ]);
      if (kind === 'write') await done((saved) => storage.write(name, at, pieces, saved));
      else if (kind === 'append') await done((saved) => storage.append(name, pieces, saved));
      else if (kind === 'cut') {
        storage.truncate(name, at);
        after = before.subarray(0, at);
      } else {
        after = Buffer.alloc(3 * BLOCK, 1 + (step % 255));
        storage.append('new', [after], () => undefined);
        await done((saved) => storage.rename('new', name, saved));
      }
      models.set(name, after);
      expect(content(name).equals(after), `${kind} of step ${step}`).toBe(true);
    }
  });

  it.each([
    ['ENOSPC', 'DISK_FULL'],
    ['EDQUOT', 'DISK_FULL'],
    ['EIO', 'DISK_FAILED'],
  ])('are not retried when they fail with %s', async (error, code) => {
    const { write, content } = directory();
    await write(0, Buffer.from('head'));
    disk.writeError = error;
    expect(await write(4, Buffer.alloc(BLOCK - 4, 1))).toBe(code);
    expect(content().toString()).toBe('head');
  });

  it.each(['ENOSPC', 'EDQUOT', 'EROFS', 'EPERM', 'EIO'])(
    'can be repeated after %s',
    async (error) => {
      let refusal: string | undefined;
      const { storage, write, content } = directory(async () => {
        refusal = storage.describeRefusal();
        disk.writeError = undefined;
      });
      disk.writeError = error;
      expect(await write(0, Buffer.from('head'))).toBeUndefined();
      expect(content().toString()).toBe('head');
      expect([refusal, storage.describeRefusal()]).toEqual([
        expect.stringContaining('the disk fails with'),
        undefined,
      ]);
    },
  );

  it('stop all others if only their sync has failed', async () => {
    const { storage, done, write } = directory();
    await write(0, Buffer.from('head'));
    disk.syncError = 'EIO';
    expect(await write(4, Buffer.from('one'))).toBe('DISK_FAILED');
    Object.assign(disk, { calls: [], syncError: undefined });
    expect(await write(7, Buffer.from('two'))).toBe('DISK_FAILED');
    expect(await done((saved) => storage.append('other', [Buffer.alloc(1)], saved))).toBe(
      'DISK_FAILED',
    );
    expect(disk.calls).toEqual([]);
  });

  it('are repeated in the same place if only their sync has failed', async () => {
    const { storage, done, content } = directory(async () => {
      disk.syncError = undefined;
    });
    const append = (text: string) =>
      done((saved) => storage.append('log', [Buffer.from(text)], saved));
    await append('head ');
    Object.assign(disk, { calls: [], syncError: 'EIO' });
    expect(await append('tail')).toBeUndefined();
    expect(disk.calls).toEqual(['synced-write-in-pool', 'synced-write-in-pool']);
    expect(content().toString()).toBe('head tail');
  });

  it('of an atomic file use the thread pool and are synced at the end', async () => {
    const { storage, done, content } = directory();
    const draft = storage.createAtomic('snapshot');
    const pieces = [10, BLOCK, BLOCK - 20, 3 * BLOCK].map((size, at) => Buffer.alloc(size, at + 1));
    for (const piece of pieces) await done((taken) => draft.append([piece], taken));
    await done((saved) => draft.finish(saved));
    expect(disk.calls.join(' ')).toBe(`${'write-in-pool '.repeat(4)}sync`);
    expect(content('snapshot').equals(Buffer.concat(pieces))).toBe(true);
  });

  it('of an atomic file are synced every 8 MiB', async () => {
    const { storage, done } = directory();
    const draft = storage.createAtomic('snapshot');
    for (let count = 0; count < 4; count++)
      await done((taken) => draft.append([Buffer.alloc(4 * LARGE)], taken));
    expect(disk.calls.join(' ')).toMatch(/^(write-in-pool write-in-pool sync ?){2}$/);
  });

  it.each([
    ['EIO', 'DISK_FAILED', []],
    ['ENOSPC', 'DISK_FULL', []],
  ])('of an atomic file that fail with %s are reported as %s', async (error, code, names) => {
    const { storage, done } = directory();
    const draft = storage.createAtomic('snapshot');
    disk.writeError = error;
    expect(await done((taken) => draft.append([Buffer.alloc(BLOCK)], taken))).toBe(code);
    expect(await done((saved) => draft.finish(saved))).toBe(code);
    expect(storage.list().map(({ name }) => name)).toEqual(names);
  });

  it('are visible to reads, also in a block that was read earlier and while later writes are in flight', async () => {
    const { storage, write } = directory();
    await write(0, Buffer.alloc(LARGE));
    const record = (number: number) => Buffer.alloc(BLOCK + 100, number);
    const { length } = record(0);
    await write(0, record(1));
    for (let number = 1; number < 20; number++) {
      const zeros = Buffer.alloc(BLOCK - (((number + 1) * length) % BLOCK));
      let isSaved = false;
      void write(number * length, record(number + 1), zeros).then(() => {
        isSaved = true;
      });
      while (!isSaved) {
        expect(record(number).equals(storage.read('log', (number - 1) * length, length))).toBe(
          true,
        );
        await new Promise(setImmediate);
      }
    }
  });
});
