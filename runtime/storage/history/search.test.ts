/** The hints of a search let SQLite skip records, and must never lose a match. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parseQuery } from '#actors/framework/tasks/search/query.ts';
import type { Columns, SearchHints, SearchPage } from '#actors/ports/history-store.ts';
import { HistoryDatabase } from './database.ts';
import { createJob, START_MS } from './testing/jobs.ts';

const HOUR_MS = 3_600_000;
// Ten jobs end in each instant, so that pages end between equal times.
const jobs = Array.from({ length: 300 }, (_, at) => ({
  ...createJob(at + 1),
  queue: ['lab', 'lab/night', 'other'][at % 3]!,
  endedAtMs: START_MS - (at % 30) * HOUR_MS,
}));
let database: HistoryDatabase;

beforeAll(() => {
  database = new HistoryDatabase(':memory:');
  const change = {
    nowMs: 2 * START_MS,
    compactBeforeMs: 2 * START_MS,
    oldestMs: 0,
    bytesMax: 1e12,
  };
  database.write({ ...change, records: jobs });
  for (let count = 0; count < 10; count++) database.write({ ...change, records: [] });
});
afterAll(() => database.close());

function readAll(hints: SearchHints): Columns[] {
  const rows: Columns[] = [];
  for (let page: SearchPage | undefined; page === undefined || page.next;) {
    page = database.searchCompacted(hints, page?.next, 7);
    rows.push(...page.rows);
  }
  return rows;
}

const parse = (text: string) => parseQuery(text, { me: 'user3', nowMs: START_MS });
const listIds = (rows: readonly Columns[]) => rows.map(({ id }) => id).sort();

test.each([
  '',
  'ALIGN',
  'tr*del',
  '299',
  jobs[5]!.id,
  'owner:me,user4',
  'role:lab',
  'agent:node7',
  'since:5h',
  'before:5h since:9h qc',
])('"%s" reads exactly its matches, the latest ends first', (text) => {
  const { hints, matches } = parse(text);
  const rows = readAll(hints!);
  expect(rows).not.toEqual([]);
  expect(listIds(rows)).toEqual(listIds(jobs.filter(matches)));
  expect(rows).toEqual(rows.toSorted((a, b) => b.endedAtMs - a.endedAtMs));
});

test.each([
  'role:lab/night,other',
  'agent:node1,node2',
  'qc 1',
  "%_'\\",
  `${'*'.repeat(40_000)}qc`,
  '€'.repeat(40_000),
])('inexact hints lose no match (%#)', (text) => {
  const { hints, matches } = parse(text);
  expect(listIds(readAll(hints!).filter(matches))).toEqual(listIds(jobs.filter(matches)));
});

test('only the given states are read', () => {
  const failed = jobs.filter(({ state }) => state === 'TASK_FAILED');
  expect(listIds(readAll({ states: ['TASK_FAILED'] }))).toEqual(listIds(failed));
});
