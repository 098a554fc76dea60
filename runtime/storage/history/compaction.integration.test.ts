/** Compacted records in a real file: their size, their indexes, damage, and kill -9. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  comparisons,
  type HistoryChange,
  type ListPosition,
  qualifyId,
} from '#actors/ports/history-store.ts';
import { Connection } from './connection.ts';
import { copyNewestHistory } from './copy.ts';
import { HistoryDatabase } from './database.ts';
import { createJob, JOB_INTERVAL_MS, START_MS } from './testing/jobs.ts';

/** A tenth of what release 1.3.0 takes for a job. */
const JOB_BYTES_MAX = 601;
const keep: HistoryChange = { records: [], nowMs: 2 * START_MS, oldestMs: 0, bytesMax: 1e12 };
const compact = { ...keep, compactBeforeMs: 2 * START_MS };
const createJobs = (count: number) => Array.from({ length: count }, (_, at) => createJob(at + 1));

let directory: string;
let file: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-compaction-'));
  file = join(directory, 'history');
});
afterEach(() => rmSync(directory, { recursive: true }));

function use<Result>(run: (database: HistoryDatabase) => Result, path = file): Result {
  const database = new HistoryDatabase(path);
  try {
    return run(database);
  } finally {
    database.close();
  }
}

/** Returns the rows of the last statement. */
function runSql(...statements: string[]): unknown {
  const connection = new Connection(file);
  const results = statements.map((statement) => connection.rows(statement));
  connection.close();
  return results.at(-1);
}

function scrub(database: HistoryDatabase) {
  const steps = [database.scrub('')];
  while (steps.at(-1)!.last !== undefined) steps.push(database.scrub(steps.at(-1)!.last!));
  return {
    damaged: steps.flatMap((step) => step.damaged),
    hasDamagedIndex: steps.some((step) => step.hasDamagedIndex),
  };
}
const clean = { damaged: [], hasDamagedIndex: false };

test('a conversion that is killed again and again loses nothing, and shrinks the file', async () => {
  const records = createJobs(4000);
  use((database) => database.write({ ...keep, records }));
  expect(runSql('PRAGMA auto_vacuum = NONE', 'VACUUM', 'PRAGMA user_version')).toEqual([
    { user_version: 1 },
  ]);
  const program = `
    const { HistoryDatabase } = await import(${JSON.stringify(join(import.meta.dirname, 'database.ts'))});
    const database = new HistoryDatabase(${JSON.stringify(file)});
    console.log('ready');
    for (;;) database.write(${JSON.stringify(compact)});`;
  for (let delayMs = 40; use((database) => database.hasExpired(compact)); delayMs *= 1.6) {
    const child = spawn(process.execPath, ['--input-type=module', '-e', program]);
    const exited = once(child, 'exit');
    await Promise.race([once(child.stdout, 'data'), exited]);
    await sleep(delayMs);
    child.kill('SIGKILL');
    expect(await exited).toEqual([null, 'SIGKILL']);
    expect(use((database) => database.list({ order: 'oldest', limit: 9999 }))).toHaveLength(4000);
  }
  expect(use(scrub)).toEqual(clean);
  expect(use((database) => database.summary().compactedTasks)).toBe(4000);
  expect(runSql('PRAGMA user_version')).toEqual([{ user_version: 2 }]);
  expect(statSync(file).size / 4000).toBeLessThan(JOB_BYTES_MAX);
}, 120_000);

test('tasks that are compacted one by one, of different epochs, share blocks until they expire', () => {
  for (const job of createJobs(70))
    use((database) => database.write({ ...compact, records: [{ ...job, epoch: job.number }] }));
  expect(runSql('SELECT block FROM blocks')).toHaveLength(2);
  expect(use(scrub)).toEqual(clean);
  use((database) => database.write({ ...compact, oldestMs: 2 * START_MS }));
  expect(runSql('SELECT block FROM blocks UNION SELECT span FROM compacted_spans')).toEqual([]);
});

test.each([keep, compact])('a window examines only its part of the history (%#)', (change) => {
  const records = createJobs(2000);
  const [sinceMs, untilMs] = [1100, 1300].map((at) => START_MS + at * JOB_INTERVAL_MS) as [
    number,
    number,
  ];
  // One task has run through the whole window.
  records[0] = { ...records[0]!, endedAtMs: untilMs + 1 };
  const expected = records
    .filter(({ endedAtMs, number }) => endedAtMs >= sinceMs && number < 1300)
    .map(({ id, number, position }) => ({ id, number, position }));
  use((database) => {
    database.write({ ...change, records });
    for (const order of ['id', 'oldest', 'newest'] as const) {
      const query = { order, sinceMs, untilMs, limit: 999 };
      expect(database.seek(query, 1100)).toBeUndefined();
      const found: ListPosition[] = [];
      let after: ListPosition | undefined;
      do {
        const until = database.seek({ ...query, after }, 100);
        found.push(...database.list({ ...query, after, until }));
        after = until;
      } while (after !== undefined);
      expect(found).toEqual(expected.toSorted(comparisons[order]));
      for (const filter of change === compact ? [{ name: 'qc-1' }, { owners: ['user1'] }] : [])
        expect(database.seek({ order, limit: 1, ...filter }, 200)).toBeUndefined();
    }
  });
});

const { id: DAMAGED_ID } = createJob(5);
test.each([
  ['a block', Buffer.from('28b52ffd', 'hex'), 200, 50],
  ['the id in a row', Buffer.from(`${DAMAGED_ID}\x07\x05TASK_`), 9, 1],
])('damage in %s is found, and repaired from a backup', (_, pattern, offset, count) => {
  use((database) => database.write({ ...compact, records: createJobs(50) }));
  const copy = join(directory, 'copy');
  copyNewestHistory([file], copy);
  const bytes = readFileSync(copy);
  expect(bytes.includes(pattern)).toBe(true);
  bytes[bytes.lastIndexOf(pattern) + offset]! ^= 0x10;
  writeFileSync(file, bytes);
  use((database) => {
    const { damaged } = scrub(database);
    expect(damaged).toHaveLength(count);
    expect(damaged).toContain(qualifyId({ id: DAMAGED_ID, number: 5 }));
    expect(() => database.get(DAMAGED_ID)).toThrow(/checksum/);
    database.write({
      ...compact,
      records: use((peer) => damaged.map((id) => peer.get(id)!), copy),
    });
    expect([scrub(database), database.summary().tasks]).toEqual([clean, 50]);
  });
});

test('compaction does not hide damage, and only a damaged record can be discarded', () => {
  use((database) => database.write({ ...keep, records: createJobs(5) }));
  runSql(`UPDATE tasks SET body = replace(body, 'batch', 'botch') WHERE number = 5`);
  use((database) => {
    database.write(compact);
    database.write({ ...compact, discarded: [...scrub(database).damaged, createJob(1).id] });
    expect([database.get(DAMAGED_ID), database.summary().tasks]).toEqual([undefined, 4]);
  });
});

test('a damaged index of times is found and rebuilt', () => {
  use((database) => database.write({ ...compact, records: createJobs(5) }));
  runSql('UPDATE compacted_spans SET toMs = 1');
  expect(use(scrub).hasDamagedIndex).toBe(true);
  use((database) => database.write(compact, true));
  expect(use(scrub)).toEqual(clean);
});
