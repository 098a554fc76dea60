/** Blocks of calls in SQLite: the file's format and size, and masters whose files are damaged. */

import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ArchiveCluster, range } from '#actors/framework/tasks/history/testing/archive-cluster.ts';
import type { SaveCallback } from '#actors/ports/actor.ts';
import { getBlockId, type HistoryChange, type TaskRecord } from '#actors/ports/history-store.ts';
import { copyNewestHistory } from './copy.ts';
import { HISTORY_FILE, HistoryDatabase } from './database.ts';
import { SqliteHistory } from './store.ts';

let root: string;
const opened: Store[] = [];
const pending = new Set<Promise<void>>();
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-blocks-'));
});
afterEach(async () => {
  await Promise.all(pending);
  for (const store of opened.splice(0)) await store.close();
  rmSync(root, { recursive: true });
});

class Store extends SqliteHistory {
  readonly directory: string;

  constructor(directory = mkdtempSync(join(root, 'master-'))) {
    super(directory, { error: () => undefined });
    this.directory = directory;
    opened.push(this);
  }

  override write(change: HistoryChange, saved: SaveCallback): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    pending.add(promise);
    super.write(change, (failure) => {
      saved(failure);
      pending.delete(promise);
      resolve();
    });
  }
}

function execute(directory: string, sql: string): unknown {
  using database = new DatabaseSync(join(directory, HISTORY_FILE), { timeout: 5000 });
  return Object.values(database.prepare(sql).get() ?? {})[0];
}

const change = { records: [], nowMs: 100, oldestMs: 0, bytesMax: 1e9 };

function createBlock(serial: number, bytes = 10) {
  const data = new Uint8Array(randomBytes(bytes));
  return { epoch: 1, serial, header: '{}', keys: new Uint8Array(), data };
}

function createTask(number: number, id = `job-${number}`): TaskRecord {
  const texts = { array: '', name: 'job', queue: 'q', owner: 'ann', agentId: '', digest: '' };
  const numbers = { number, position: 0, epoch: 1, serial: number, endedAtMs: 50, keyUntilMs: 0 };
  return { ...texts, ...numbers, id, state: 'TASK_FINISHED', body: '{}' };
}

test.each([
  [1, undefined],
  [2, 0],
])(
  'a file keeps the format %i until its first block, and its tasks afterwards',
  (format, compactBeforeMs) => {
    const database = new HistoryDatabase(join(root, HISTORY_FILE));
    const watermark = { epoch: 1, upTo: 2, untilMs: 200 };
    database.write({ ...change, records: [createTask(1)], blocks: [], compactBeforeMs });
    database.write({ ...change, deletedBlocks: ['block:1.2'] });
    expect([database.listBlocks(0, 9), database.getBlock('block:1.2')]).toEqual([[], undefined]);
    expect(execute(root, 'PRAGMA user_version')).toBe(format);
    expect(execute(root, "SELECT count(*) FROM sqlite_schema WHERE name LIKE 'call%'")).toBe(0);
    const block = createBlock(2);
    database.write({ ...change, blocks: [block, block], watermark, compactBeforeMs: 60 });
    expect(execute(root, 'PRAGMA user_version')).toBe(3);
    expect(database.getBlock('block:1.2')).toEqual(block);
    expect(database.get('job-1')).toMatchObject({ number: 1, isCompacted: true });
    expect(database.after(1, 1, 9)).toEqual(['block:1.2']);
    // The watermark stays as long as a block of its epoch.
    database.write({ ...change, nowMs: 300, oldestMs: 60 });
    expect(database.summary()).toMatchObject({ tasks: 0, watermarks: [watermark] });
    database.write({ ...change, nowMs: 300, deletedBlocks: ['block:1.2'] });
    expect(database.summary().watermarks).toEqual([]);
    database.close();
  },
);

test('blocks that come and go neither count toward the size limit nor evict a task', () => {
  const database = new HistoryDatabase(join(root, HISTORY_FILE));
  const limited = { ...change, compactBeforeMs: 0, bytesMax: 500_000 };
  database.write({ ...limited, records: range(100, 1).map((number) => createTask(number)) });
  const { bytes } = database.summary();
  for (const round of range(3)) {
    const blocks = range(100, 1000 * (round + 1)).map((serial) => createBlock(serial, 50_000));
    database.write({ ...limited, blocks });
    expect(database.summary()).toMatchObject({ tasks: 100, compactedTasks: 0, bytes });
    database.write({ ...limited, deletedBlocks: blocks.slice(5).map(getBlockId) });
    expect(database.summary()).toMatchObject({ tasks: 100, compactedTasks: 0, bytes });
  }
  database.close();
});

test('the filter of keys hides no record, whenever it was written', async () => {
  const store = new Store();
  const createId = () => `key-${randomBytes(8).toString('hex')}`;
  const ids: string[] = [];
  for (const lookups of [1002, 100, 0]) {
    const records = range(500, ids.length + 1).map((number) => ({
      ...createTask(number, createId()),
      endedAtMs: number % 3,
      keyUntilMs: 1000,
    }));
    ids.push(...records.map(({ id }) => id));
    // A third each stays full, is compacted, and leaves only its key.
    store.write({ ...change, records, oldestMs: 1, compactBeforeMs: 2 }, () => undefined);
    await Promise.all(pending);
    for (const _ of range(lookups)) store.get(createId());
  }
  expect(ids.filter((id) => store.get(id) === undefined)).toEqual([]);
});

/** Two masters have archived calls with keys. */
async function startCluster() {
  const cluster = new ArchiveCluster(() => new Store());
  const run = async (forMs: number) => {
    for (const _ of range(forMs / 100)) {
      cluster.run(100);
      await Promise.all(pending);
    }
  };
  cluster.addWorker({ concurrency: 500 });
  const second = cluster.addMaster('m2');
  const ids = cluster.callAll(range(200), {}, 'k');
  await run(5000);
  expect(cluster.getHistory()).toMatchObject({
    calls: { inTree: 0 },
    copies: [{ calls: 200 }, { calls: 200 }],
  });
  const repeat = () =>
    cluster.ask('task.submit', { function: 'echo', input: 7, idempotencyKey: 'k7' });
  return { cluster, run, second, repeat, repeated: { taskId: ids[7], state: 'TASK_FINISHED' } };
}

const refused = { error: { code: 'NO_HISTORY' } };

test('a master with a lost disk fetches the blocks, and a backup has them', async () => {
  const { cluster, run, second, repeat, repeated } = await startCluster();
  const third = cluster.addMaster('m3');
  await run(5000);
  second.kill();
  cluster.expireSessions(second);
  cluster.switchTo(third);
  expect(repeat()).toEqual(repeated);
  const restored = join(root, 'restored');
  mkdirSync(restored);
  copyNewestHistory([join(third.history.directory, HISTORY_FILE)], join(restored, HISTORY_FILE));
  cluster.switchTo(cluster.addMaster('m4', new Store(restored)));
  expect(repeat()).toEqual(repeated);
  expect(cluster.crashes).toEqual([]);
});

test.each([
  "UPDATE call_data SET data = x'00' || data",
  'DELETE FROM call_data',
  "UPDATE call_headers SET header = '{'",
  'UPDATE call_headers SET keys = zeroblob(1000)',
  'UPDATE call_headers SET dataBytes = 1 << 60',
])('a key in a damaged block does not run again, and a peer repairs it: %s', async (damage) => {
  const { cluster, run, second, repeat, repeated } = await startCluster();
  second.kill();
  cluster.expireSessions(second);
  const { directory } = cluster.first.history;
  execute(directory, damage);
  cluster.switchTo(cluster.addMaster('m3', new Store(directory)));
  expect(repeat()).toMatchObject(refused);
  expect(cluster.getHistory().warnings).toEqual([expect.stringContaining('damaged records')]);
  cluster.addMaster('m4', second.history);
  await run(5000);
  expect(repeat()).toEqual(repeated);
  expect([cluster.getHistory().warnings, cluster.crashes]).toEqual([[], []]);
});

test('an operator can accept the loss of a block that no master has', async () => {
  const { cluster, run, second, repeat } = await startCluster();
  second.kill();
  cluster.expireSessions(second);
  const { directory } = cluster.first.history;
  execute(directory, "UPDATE call_headers SET header = '{'");
  cluster.switchTo(cluster.addMaster('m3', new Store(directory)));
  await run(15_000);
  expect(repeat()).toMatchObject(refused);
  cluster.getHistory({ acceptLoss: true });
  await run(1000);
  expect(repeat()).toMatchObject({ number: 202 });
  expect([cluster.getHistory().warnings, cluster.crashes]).toEqual([[], []]);
});
