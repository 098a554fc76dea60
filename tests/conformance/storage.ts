/**
 * Conformance suite for the Storage port, shared by the real and the simulated implementation.
 * `settle` runs the storage until all pending operations have completed.
 */
import { describe, expect, it } from 'vitest';
import type { Storage, StorageFailure } from '#actors/ports/actor.ts';

export interface StorageUnderTest {
  readonly storage: Storage;
  settle(): Promise<void>;
  /** Opens the same files as a restarted process would see them, after all completed operations. */
  reopen(): Promise<Storage>;
}

const text = (value: string) => new TextEncoder().encode(value);
const read = (storage: Storage, name: string, offset?: number, length?: number) =>
  new TextDecoder().decode(storage.read(name, offset, length));

/** `settle` does not wait for atomic files, so this polls. */
async function until(settle: () => Promise<void>, isAnswered: () => boolean): Promise<void> {
  do {
    await new Promise(setImmediate);
    await settle();
  } while (!isAnswered());
}

export function storageConformance(name: string, create: () => Promise<StorageUnderTest>): void {
  describe(`${name} conforms to the Storage port`, () => {
    it('has no files at first', async () => {
      const { storage } = await create();
      expect(storage.list()).toEqual([]);
    });

    it('appends the pieces of a call in order, creating the file', async () => {
      const { storage, settle } = await create();
      const saved: (StorageFailure | undefined)[] = [];
      storage.append('log', [text('one '), text(''), text('two')], (failure) =>
        saved.push(failure),
      );
      await settle();
      expect(saved).toEqual([undefined]);
      expect(read(storage, 'log')).toBe('one two');
      expect(storage.list()).toEqual([{ name: 'log', bytes: 7 }]);
    });

    it('writes inside a file, at its end, and to a new file', async () => {
      const { storage, settle, reopen } = await create();
      storage.write('log', 0, [text('head'), text('....')], () => undefined);
      storage.write('log', 4, [text('1'), text('2')], () => undefined);
      storage.write('log', 8, [text('end')], () => undefined);
      storage.append('log', [text('!')], () => undefined);
      storage.write('log', 11, [text('? more')], () => undefined);
      await settle();
      expect(read(storage, 'log')).toBe('head12..end? more');
      storage.truncate('log', 6);
      storage.append('log', [text('+')], () => undefined);
      await settle();
      expect(read(await reopen(), 'log')).toBe('head12+');
    });

    it('never calls back synchronously', async () => {
      const { storage, settle } = await create();
      const answered: string[] = [];
      storage.append('a', [text('x')], () => answered.push('append'));
      storage.write('a', 0, [text('y')], () => answered.push('write'));
      storage.replace('b', text('x'), () => answered.push('replace'));
      storage.rename('b', 'c', () => answered.push('rename'));
      storage.remove('c', () => answered.push('remove'));
      expect(answered).toEqual([]);
      await settle();
      expect(answered).toEqual(['append', 'write', 'replace', 'rename', 'remove']);
    });

    it('keeps the last of many replacements of each file, and answers them in order', async () => {
      const { storage, settle, reopen } = await create();
      const order: number[] = [];
      const indices = [...Array(150).keys()];
      for (const index of indices)
        storage.replace(`file-${index % 70}`, text(`${index}`), () => order.push(index));
      await until(settle, () => order.length === indices.length);
      expect(order).toEqual(indices);
      const reopened = await reopen();
      for (const index of indices.slice(-70))
        expect(read(reopened, `file-${index % 70}`)).toBe(`${index}`);
    });

    it('executes operations in order and completes each once', async () => {
      const { storage, settle } = await create();
      const order: number[] = [];
      for (let index = 0; index < 200; index += 1)
        storage.append(index % 3 === 0 ? 'a' : 'b', [text(`${index},`)], () => order.push(index));
      await settle();
      expect(order).toEqual([...Array(200).keys()]);
      const indexes = [...Array(200).keys()];
      expect(read(storage, 'a')).toBe(
        indexes
          .filter((index) => index % 3 === 0)
          .map((index) => `${index},`)
          .join(''),
      );
      expect(read(storage, 'b')).toBe(
        indexes
          .filter((index) => index % 3 !== 0)
          .map((index) => `${index},`)
          .join(''),
      );
    });

    it('accepts operations from within a callback', async () => {
      const { storage, settle } = await create();
      storage.append('log', [text('a')], () =>
        storage.append('log', [text('b')], () =>
          storage.append('log', [text('c')], () => undefined),
        ),
      );
      await settle();
      expect(read(storage, 'log')).toBe('abc');
    });

    it.each([
      ['the whole', undefined, undefined, '0123456789'],
      ['from an offset', 4, undefined, '456789'],
      ['a piece', 4, 3, '456'],
      ['a piece that ends beyond the file', 8, 100, '89'],
      ['from the very end', 10, 5, ''],
      ['from beyond the end', 50, 5, ''],
    ])('reads %s', async (_what, offset, length, expected) => {
      const { storage, settle } = await create();
      storage.append('file', [text('0123456789')], () => undefined);
      await settle();
      expect(read(storage, 'file', offset, length)).toBe(expected);
    });

    it('throws DISK_FAILED when a missing file is read', async () => {
      const { storage } = await create();
      expect(() => storage.read('nothing')).toThrow(
        expect.objectContaining({ code: 'DISK_FAILED' }) as Error,
      );
    });

    it('replaces the whole content, and appends to the new content', async () => {
      const { storage, settle } = await create();
      storage.append('file', [text('a long old content')], () => undefined);
      storage.replace('file', text('new'), () => undefined);
      storage.append('file', [text('er')], () => undefined);
      await settle();
      expect(read(storage, 'file')).toBe('newer');
      expect(storage.list()).toEqual([{ name: 'file', bytes: 5 }]);
    });

    it('hides an atomic file until it is finished, and then replaces the old file', async () => {
      const { storage, settle, reopen } = await create();
      const pieces = ['a'.repeat(5000), '', 'b'.repeat(3192), 'end'];
      const answers: (StorageFailure | undefined)[] = [];
      storage.append('file', [text('old')], () => undefined);
      const draft = storage.createAtomic('file');
      for (const piece of pieces) draft.append([text(piece)], (failure) => answers.push(failure));
      expect(answers).toEqual([]);
      await until(settle, () => answers.length === pieces.length);
      expect(storage.list()).toEqual([{ name: 'file', bytes: 3 }]);
      draft.finish((failure) => answers.push(failure));
      await until(settle, () => answers.length > pieces.length);
      expect(answers).toEqual(Array(5).fill(undefined));
      storage.append('file', [text('!')], () => undefined);
      await settle();
      expect(read(await reopen(), 'file')).toBe(`${pieces.join('')}!`);
    });

    it('finishes an atomic file after earlier operations, and not after a failure', async () => {
      const { storage, settle } = await create();
      const answers: string[] = [];
      for (let index = 0; index < 20; index++) storage.replace('log', text('x'), () => undefined);
      storage.replace('log', text('x'), () => answers.push('log'));
      storage.createAtomic('empty').finish(() => answers.push('empty'));
      await until(settle, () => answers.length === 2);
      storage.rename('missing', 'log', () => undefined);
      storage.createAtomic('late').finish((failure) => answers.push(`${failure?.code}`));
      await until(settle, () => answers.length === 3);
      expect(answers).toEqual(['log', 'empty', 'DISK_FAILED']);
      expect(storage.list().map(({ name }) => name)).toEqual(['empty', 'log']);
    });

    it('keeps two atomic files of one name separate, and discards an abandoned one', async () => {
      const { storage, settle, reopen } = await create();
      const [first, second] = [storage.createAtomic('file'), storage.createAtomic('file')];
      let isSaved = false;
      first.append([text('1'.repeat(9000))], () => undefined);
      second.append([text('2'.repeat(5000))], () => undefined);
      first.abandon();
      second.finish(() => {
        isSaved = true;
      });
      await until(settle, () => isSaved);
      expect(read(await reopen(), 'file')).toBe('2'.repeat(5000));
    });

    it('truncates a file, and appends at the new end', async () => {
      const { storage, settle } = await create();
      storage.append('file', [text('good torn')], () => undefined);
      await settle();
      storage.truncate('file', 4);
      expect(read(storage, 'file')).toBe('good');
      storage.append('file', [text('!')], () => undefined);
      await settle();
      expect(read(storage, 'file')).toBe('good!');
    });

    it('preserves the range that a truncation rewrites', async () => {
      const { storage, settle } = await create();
      storage.append('file', [text('sure doubtful torn')], () => undefined);
      await settle();
      storage.truncate('file', 13, 5);
      expect(read(storage, 'file')).toBe('sure doubtful');
      storage.append('file', [text('!')], () => undefined);
      await settle();
      expect(read(storage, 'file')).toBe('sure doubtful!');
    });

    it('truncates a file while other files are written', async () => {
      const { storage, settle } = await create();
      storage.append('file', [text('good torn')], () => undefined);
      await settle();
      storage.append('other', [text('x')], () => undefined);
      storage.truncate('file', 4);
      await settle();
      expect(read(storage, 'file')).toBe('good');
      expect(read(storage, 'other')).toBe('x');
    });

    it('removes a file; removing a missing file succeeds', async () => {
      const { storage, settle } = await create();
      const saved: (StorageFailure | undefined)[] = [];
      storage.append('file', [text('x')], () => undefined);
      storage.remove('file', (failure) => saved.push(failure));
      storage.remove('file', (failure) => saved.push(failure));
      await settle();
      expect(saved).toEqual([undefined, undefined]);
      expect(storage.list()).toEqual([]);
    });

    it('creates a removed file again', async () => {
      const { storage, settle } = await create();
      storage.append('file', [text('old')], () => undefined);
      storage.remove('file', () => undefined);
      storage.append('file', [text('new')], () => undefined);
      await settle();
      expect(read(storage, 'file')).toBe('new');
    });

    it('renames over another file, and later appends follow the name', async () => {
      const { storage, settle } = await create();
      storage.append('a', [text('A')], () => undefined);
      storage.append('b', [text('B')], () => undefined);
      storage.rename('a', 'b', () => undefined);
      storage.append('b', [text('+')], () => undefined);
      storage.append('a', [text('new')], () => undefined);
      await settle();
      expect(read(storage, 'b')).toBe('A+');
      expect(read(storage, 'a')).toBe('new');
    });

    it('fails the rename of a missing file, and all later operations on any file', async () => {
      const { storage, settle } = await create();
      const failures: (string | undefined)[] = [];
      storage.append('other', [text('x')], () => undefined);
      storage.rename('missing', 'file', (failure) => failures.push(failure?.code));
      storage.append('file', [text('x')], (failure) => failures.push(failure?.code));
      storage.append('other', [text('y')], (failure) => failures.push(failure?.code));
      await settle();
      expect(failures).toEqual(['DISK_FAILED', 'DISK_FAILED', 'DISK_FAILED']);
      expect(read(storage, 'other')).toBe('x');
      expect(storage.list()).toEqual([{ name: 'other', bytes: 1 }]);
    });

    it('shows all completed operations to a restarted process', async () => {
      const { storage, settle, reopen } = await create();
      storage.append('log', [text('kept')], () => undefined);
      storage.replace('meta', text('{}'), () => undefined);
      storage.append('gone', [text('x')], () => undefined);
      storage.remove('gone', () => undefined);
      await settle();
      const again = await reopen();
      expect(again.list()).toEqual([
        { name: 'log', bytes: 4 },
        { name: 'meta', bytes: 2 },
      ]);
      expect(read(again, 'log')).toBe('kept');
    });

    it.each(['', 'a/b', '.hidden'])('rejects the file name %j', async (bad) => {
      const { storage } = await create();
      expect(() => storage.append(bad, [text('x')], () => undefined)).toThrow('name');
    });
  });
}
