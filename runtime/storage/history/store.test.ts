/** Contract tests for the in-memory and SQLite history stores, and tests of file failures. */

import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { MemoryHistory } from '#actors/framework/tasks/history/memory-store.ts';
import {
  estimateRecordBytes,
  type HistoryChange,
  type HistoryQuery,
  type HistoryStore,
  qualifyId,
  type TaskRecord,
} from '#actors/ports/history-store.ts';
import { copyNewestHistory } from './copy.ts';
import { HISTORY_FILE, HistoryDatabase } from './database.ts';
import { SqliteHistory } from './store.ts';

let directory: string;
const opened: SqliteHistory[] = [];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-history-'));
});
afterEach(async () => {
  for (const store of opened.splice(0)) await store.close();
  rmSync(directory, { recursive: true });
});

function onDisk(): HistoryStore {
  opened.push(new SqliteHistory(directory, { error: () => undefined }));
  return opened.at(-1)!;
}

function task(id: string, number: number, more: Partial<TaskRecord> = {}): TaskRecord {
  return {
    id,
    number,
    epoch: 1,
    serial: number,
    endedAtMs: 10 * number,
    position: 0,
    array: '',
    name: `job-${id}`,
    queue: 'q',
    owner: 'ann',
    agentId: 'a1',
    body: '"ä"',
    state: 'TASK_FINISHED' as const,
    digest: '',
    keyUntilMs: 0,
    ...more,
  };
}

function write(store: HistoryStore, change: Partial<HistoryChange>) {
  const whole = { records: [], nowMs: 100, oldestMs: 0, bytesMax: 1e9, ...change };
  return new Promise((resolve) => store.write(whole, resolve));
}

const watermark = { epoch: 1, upTo: 3, untilMs: 500 };

describe.each([
  ['in memory', () => new MemoryHistory(setImmediate)],
  ['on disk', onDisk],
])('the history %s', (_, open) => {
  test('indexes the ends of a task until it is pruned', async () => {
    const store = open();
    const withEnds = (...numbers: number[]) => ({
      body: JSON.stringify({ ends: numbers.map((number) => ({ number, term: '07' })) }),
    });
    await write(store, { records: [task('a', 1, withEnds(1)), task('old', 3)] });
    const again = task('a', 1, { ...withEnds(1, 3), epoch: 2 });
    await write(store, { records: [again, task('b', 2, { ...withEnds(2), owner: 'bo' })] });
    expect(store.listEnds(2, 3)).toEqual([{ id: 'a', number: 3, term: '07', owner: 'ann' }]);
    expect([0, 1, 3].map((after) => store.findNextEnd('ann', after))).toEqual([1, 3, undefined]);
    await write(store, { oldestMs: 15 });
    expect(store.listEnds(0, 9)).toMatchObject([{ id: 'b' }]);
  });

  test.each([undefined, 15, 99])(
    'lists by each filter and in each order, compacted before %s',
    async (compactBeforeMs) => {
      const store = open();
      const odd = task('a', 2, { state: 'TASK_FAILED', queue: '7', owner: 'bo', agentId: 'a2' });
      const elements = [10, 9].map((position) =>
        task(`c_${position}`, 1, { array: 'c', position }),
      );
      await write(store, {
        records: [task('c', 1), odd, task('bz', 3), ...elements],
        compactBeforeMs,
      });
      const rows: [Partial<HistoryQuery>, string][] = [
        [{}, 'a bz c'],
        [{ order: 'oldest', limit: 2 }, 'c a'],
        [{ order: 'newest' }, 'bz a c'],
        [{ after: odd }, 'bz c'],
        [{ after: odd, order: 'oldest' }, 'bz'],
        [{ after: odd, order: 'newest' }, 'c'],
        [{ array: 'c', order: 'oldest' }, 'c_9 c_10'],
        [{ array: 'c', order: 'oldest', after: elements[1] }, 'c_10'],
        [{ states: ['TASK_FAILED', 'TASK_LOST'] }, 'a'],
        [{ states: [] }, ''],
        [{ name: 'j*-?' }, 'a c'],
        [{ name: 'job-[ac]' }, ''],
        [{ queue: '7' }, 'a'],
        [{ owner: 'bo' }, 'a'],
        [{ agentId: 'a2' }, 'a'],
        [{ numbers: [1, 3, 4] }, 'bz c'],
        [{ idPrefix: 'b' }, 'bz'],
        [{ sinceMs: 20 }, 'a bz'],
        [{ sinceMs: 20, order: 'newest' }, 'bz a'],
        [{ sinceMs: 10, order: 'oldest', owners: ['ann'] }, 'c bz'],
        [{ owners: ['bo', 'cy'] }, 'a'],
        [{ name: 'job-a', order: 'newest' }, 'a'],
        [{ idPrefix: 'b', order: 'newest' }, 'bz'],
      ];
      for (const [query, ids] of rows) {
        const found = store.list({ order: 'id', limit: 9, ...query });
        expect(found.map(({ id }) => id).join(' '), JSON.stringify(query)).toBe(ids);
        const whole: HistoryQuery = { order: 'id', limit: 9, ...query };
        const inSteps: unknown[] = [];
        let { after } = whole;
        do {
          const until = store.seek({ ...whole, after }, 1);
          const step = store.list({ ...whole, after, until });
          if (query.numbers === undefined) expect(step.length).toBeLessThanOrEqual(2);
          inSteps.push(...step);
          after = until;
        } while (after !== undefined);
        expect(inSteps.slice(0, whole.limit), JSON.stringify(query)).toEqual(found);
      }
    },
  );

  test('returns the columns of all tasks in pages, elements before arrays', async () => {
    const store = open();
    const elements = [9, 10].map((position) => task(`c_${position}`, 1, { array: 'c', position }));
    await write(store, { records: [task('c', 1), task('a', 2, { queue: '7' }), ...elements] });
    const first = store.columns(undefined, 3);
    expect(first.map(({ id }) => id)).toEqual(['c_10', 'c_9', 'a']);
    expect(first[2]).toEqual({
      id: 'a',
      number: 2,
      position: 0,
      array: '',
      name: 'job-a',
      queue: '7',
      owner: 'ann',
      state: 'TASK_FINISHED',
      agentId: 'a1',
      endedAtMs: 20,
    });
    expect(store.columns(first[2], 3).map(({ id }) => id)).toEqual(['c']);
  });

  test('keeps the later of two records, and the higher of two watermarks', async () => {
    const store = open();
    const later = task('a', 1, { epoch: 2 });
    await write(store, { records: [task('a', 1), later], watermark });
    await write(store, { records: [task('a', 1), later], watermark: { ...watermark, upTo: 1 } });
    expect(store.get('a')).toEqual(later);
    expect(store.summary()).toEqual({
      watermarks: [watermark],
      tasks: 1,
      compactedTasks: 0,
      bytes: estimateRecordBytes(later),
    });
  });

  test('compacts old tasks, but neither compacts nor deletes those in use', async () => {
    const store = open();
    const request = { name: 'n', env: { A: 'b' } };
    const body = JSON.stringify({ exitCode: 3, task: { request, payload: { sealed: 'x' } } });
    const records = ['a', 'b', 'c', 'd'].map((id, at) => task(id, at + 1, { body }));
    await write(store, { records, watermark });
    await write(store, { nowMs: 900, oldestMs: 25, compactBeforeMs: 35, inUse: [[1, 1]] });
    const rest = '{"exitCode":3,"task":{"request":{"name":"n","env":{}}}}';
    const compacted = { ...records[2]!, body: rest, isCompacted: true };
    const kept = [records[0], compacted, records[3]];
    expect(records.flatMap(({ id }) => store.get(id) ?? [])).toEqual(kept);
    expect(store.after(1, 0, 9).map((id) => store.get(id))).toEqual(kept);
    expect(store.list({ order: 'id', limit: 9, onlyFull: true })).toHaveLength(2);
    await write(store, { records: [records[2]!] });
    expect(store.summary()).toMatchObject({ tasks: 3, compactedTasks: 1, watermarks: [watermark] });
    await write(store, { nowMs: 900, oldestMs: 99 });
    expect(store.summary()).toMatchObject({ tasks: 0, watermarks: [] });
  });

  test.each([[[1, 2, 3]], [[3, 1, 2, 1, 3]]])(
    'keeps all tasks that reused a key, arriving as %j',
    async (numbers) => {
      const store = open();
      for (const number of numbers)
        await write(store, { records: [task('a', number)], compactBeforeMs: 0 });
      expect(store.get('a')).toEqual(task('a', 3));
      const found = store.list({ order: 'id', limit: 9 });
      expect(found.map((row) => store.get(qualifyId(row))?.serial)).toEqual([3, 2, 1]);
      expect(store.list({ order: 'id', limit: 9, after: found[1] })).toMatchObject([{ number: 1 }]);
    },
  );

  test('compacts a burst of big tasks before it evicts old ones, and keeps their keys', async () => {
    const store = open();
    const limits = { compactBeforeMs: 15, bytesMax: 1e6, inUse: [[2, 2]] } as const;
    const body = JSON.stringify({ task: { payload: { sealed: 'x'.repeat(100_000) } } });
    const big = { body, digest: 'd', keyUntilMs: 500 };
    const burst = Array.from({ length: 30 }, (_, at) => task(`t${at}`, at + 2, big));
    await write(store, { records: [task('old', 1), ...burst], ...limits });
    expect(store.summary().tasks).toBe(31);
    expect(store.summary().bytes).toBeLessThanOrEqual(1e6);
    expect([store.get('t0'), store.get('t29')]).toEqual([burst[0], burst[29]]);
    expect(store.get('t1')).toMatchObject({ isCompacted: true, digest: 'd' });
    await write(store, { ...limits, bytesMax: 1 });
    expect([store.summary().tasks, store.get('t1')?.digest]).toEqual([0, 'd']);
  });

  test('at its limit, evicts the oldest unused tasks, and keeps recent ones full', async () => {
    const store = open();
    const records = Array.from({ length: 900 }, (_, at) => task(`t${at}`, at + 1));
    await write(store, { records, compactBeforeMs: 8950 });
    await write(store, { bytesMax: 0.8 * store.summary().bytes, inUse: [[1, 1]] });
    expect(['t0', 't1', 't890'].map((id) => store.get(id)?.id)).toEqual(['t0', undefined, 't890']);
    expect(store.get('t895')).toEqual(records[895]);
  });

  test('prunes tasks by size and age, and keys only by their expiry', async () => {
    const store = open();
    const records = [task('a', 1, { keyUntilMs: 500, digest: 'd' }), task('b', 2), task('c', 3)];
    await write(store, { records, watermark, bytesMax: estimateRecordBytes(records[2]!) });
    expect(store.after(1, 0, 9)).toEqual(['a', 'c']);
    expect(store.after(1, 1, 9)).toEqual(['c']);
    expect(store.get('a')).not.toHaveProperty('body');
    await write(store, { nowMs: 500, oldestMs: 31 });
    expect([store.get('a')?.digest, store.get('c')]).toEqual(['d', undefined]);
    await write(store, { nowMs: 501 });
    expect(store.get('a')).toBeUndefined();
    expect(store.summary()).toEqual({ watermarks: [], tasks: 0, compactedTasks: 0, bytes: 0 });
  });
});

test('saved records are readable without closing the file', async () => {
  await write(onDisk(), { records: [task('a', 1)], watermark });
  expect(onDisk().get('a')).toEqual(task('a', 1));
});

test('a corrupt file is renamed', async () => {
  writeFileSync(join(directory, 'history.sqlite'), 'rubbish'.repeat(1000));
  expect(await write(onDisk(), { records: [task('a', 1)] })).toBeUndefined();
  expect(existsSync(join(directory, 'history.sqlite.damaged'))).toBe(true);
});

test('a failed write is reported, and a later one can succeed', async () => {
  const store = onDisk();
  rmSync(directory, { recursive: true });
  expect(await write(store, { watermark })).toMatchObject({ code: 'DISK_FAILED' });
  expect(store.summary().watermarks).toEqual([]);
  mkdirSync(directory);
  expect(await write(store, { watermark })).toBeUndefined();
});

test('a store whose writer thread has stopped still prunes expired records', async () => {
  await write(onDisk(), { records: [task('a', 1), task('b', 2)], watermark });
  await opened.pop()!.close();
  const store = onDisk();
  expect(await write(store, {})).toBeUndefined();
  expect(store.summary().tasks).toBe(2);
  await write(store, { oldestMs: 15 });
  expect(store.summary().tasks).toBe(1);
});

test('a backup copies the current replica, not an abandoned, empty or damaged one', () => {
  const files = ['abandoned', 'current', 'empty', 'damaged'].map((name) => join(directory, name));
  const current = { epoch: 2 ** 51 + 1, upTo: 1, untilMs: Date.now() + 3_600_000 };
  for (const [index, each] of [watermark, current].entries()) {
    const database = new HistoryDatabase(files[index]!);
    database.write({ records: [], watermark: each, nowMs: 0, oldestMs: 0, bytesMax: 1 });
    database.close();
  }
  writeFileSync(files[2]!, '');
  writeFileSync(files[3]!, 'damaged'.repeat(1000));
  expect(copyNewestHistory(files, join(directory, HISTORY_FILE))).toBe(true);
  expect(onDisk().summary().watermarks).toEqual([current]);
});

test('a history with a newer schema is refused and left as it is', () => {
  const file = join(directory, HISTORY_FILE);
  const database = new DatabaseSync(file);
  database.exec('PRAGMA user_version = 99');
  database.close();
  const before = readFileSync(file);
  expect(onDisk).toThrow(/has format 99, .* upgrade mesozoo/);
  expect(readFileSync(file)).toEqual(before);
});

/** Changes one byte in the `nth` occurrence of `text` in the closed file. */
function damage(text: string, nth = 0): void {
  const file = join(directory, HISTORY_FILE);
  const bytes = readFileSync(file);
  let at = bytes.indexOf(text);
  for (let skipped = 0; skipped < nth; skipped++) at = bytes.indexOf(text, at + 1);
  expect(at).toBeGreaterThan(0);
  bytes[at + text.length - 1] = 0x42;
  writeFileSync(file, bytes);
}

describe('a changed byte', () => {
  const records = [
    task('a', 1, { body: '"AAAA"', name: 'NNNN', digest: 'DDDD', keyUntilMs: 900 }),
    task('b', 2),
  ];
  const change = { records, nowMs: 100, oldestMs: 0, bytesMax: 1e9 };
  function fill(more: Partial<HistoryChange> = {}): void {
    const database = new HistoryDatabase(join(directory, HISTORY_FILE));
    database.write({ ...change, ...more });
    database.close();
    // Removes the bytes of deleted rows.
    const raw = new DatabaseSync(join(directory, HISTORY_FILE));
    raw.exec('VACUUM');
    raw.close();
  }

  test.each([
    ['the body', 'AAAA', {}],
    ['an indexed column', 'NNNN', {}],
    ['a key', 'DDDD', { oldestMs: 15 }],
  ])(
    'in %s is found without a read, never served, and repaired by a write',
    async (_, text, more) => {
      fill(more);
      damage(text);
      const store = onDisk();
      await expect.poll(() => store.listDamaged()).toEqual(['a']);
      expect(() => store.get('a')).toThrow(/record of task a is damaged/);
      expect(store.get('b')).toEqual(records[1]);
      expect(await write(store, { records })).toBeUndefined();
      expect([store.get('a'), store.listDamaged()]).toEqual([records[0], []]);
    },
  );

  test.each([1, 2])('in index %i is found, and the index is rebuilt', (nth) => {
    fill();
    damage('NNNN', nth);
    const database = new HistoryDatabase(join(directory, HISTORY_FILE));
    expect(database.scrub('')).toEqual({ last: 'b', damaged: [], hasDamagedIndex: true });
    database.write({ ...change, records: [] }, true);
    expect(database.scrub('').hasDamagedIndex).toBe(false);
    database.close();
  });

  test('is not suspected in a record that release 1.0 has replaced', () => {
    fill();
    const old = new DatabaseSync(join(directory, HISTORY_FILE));
    old.exec(
      `DELETE FROM tasks WHERE id = 'a'; INSERT INTO keys VALUES ('a', 2, 1, 'TASK_FAILED', '', 900)`,
    );
    old.close();
    expect(onDisk().get('a')).toMatchObject({ epoch: 2 });
  });
});
