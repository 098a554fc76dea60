/** Lists, searches and bulk retries over calls in blocks, beside other tasks. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { SearchReply } from '#protocol/tasks/task-search.ts';
import { ArchiveCluster, Disk, range } from './testing/archive-cluster.ts';

interface Known {
  readonly id: string;
  readonly number: number;
  readonly function?: string;
  readonly state: string;
}

let cluster: ArchiveCluster;
const known: Known[] = [];
afterAll(() => expect(cluster.crashes).toEqual([]));

/** Some calls of each request end only in the next round, so that the blocks overlap. */
beforeAll(() => {
  cluster = new ArchiveCluster((defer) => new Disk(defer));
  const worker = cluster.addWorker({
    concurrency: 2000,
    functions: [{ name: 'echo' }, { name: 'other' }],
  });
  const failure = { outcome: 'failed', error: { name: 'Error', message: 'no' } } as const;
  worker.run = ({ input }) => {
    if (Number(input) % 7 === 1) return undefined;
    return Number(input) % 50 === 0 && Number(input) % 7 !== 1 ? failure : {};
  };
  const add = (id: string, state: string, name?: string) =>
    known.push({ id, number: known.length + 1, function: name, state: `TASK_${state}` });
  add(worker.taskId, 'RUNNING');
  cluster.host.onLaunch = ({ attemptId }) => cluster.host.finish(attemptId);
  for (const round of range(6)) {
    const slow = [...worker.running.values()];
    const name = round % 3 === 2 ? 'other' : 'echo';
    const keyPrefix = round % 2 ? `round${round}-` : undefined;
    for (const [input, id] of cluster.callAll(range(450), { function: name }, keyPrefix).entries())
      if (input % 7 === 1) add(id, round === 5 ? 'RUNNING' : 'FINISHED', name);
      else add(id, input % 50 === 0 ? 'FAILED' : 'FINISHED', name);
    for (const { taskId } of slow) worker.finish(taskId);
    add(
      cluster.submit({
        name: round % 2 ? 'job' : 'call-5000',
        idempotencyKey: round === 3 ? 'job' : undefined,
      }),
      'FINISHED',
    );
    cluster.archive();
  }
});

const orders = {
  id: (a: Known, b: Known) => (a.id < b.id ? -1 : 1),
  oldest: (a: Known, b: Known) => a.number - b.number,
  newest: (a: Known, b: Known) => b.number - a.number,
};
const filters: [object, (task: Known) => boolean][] = [
  [{}, () => true],
  [{ kind: 'command' }, (task) => !task.function],
  [{ kind: 'call', states: ['TASK_FAILED'], limit: 7 }, ({ state }) => state === 'TASK_FAILED'],
  [{ function: 'other' }, (task) => task.function === 'other'],
  [
    { name: 'ot*', states: ['TASK_FINISHED'] },
    (task) => task.function === 'other' && task.state === 'TASK_FINISHED',
  ],
  [{ idPrefix: 'call-1', limit: 90 }, ({ id }) => id.startsWith('call-1')],
  [{ idPrefix: 'key-a', limit: 10 }, ({ id }) => id.startsWith('key-a')],
  [
    { numbers: [2000, 452, 3, 500, 9999], limit: 2 },
    ({ number }) => [2000, 452, 3, 500].includes(number),
  ],
  [{ owner: 'nobody' }, () => false],
];

test.each(Object.entries(orders))('lists by %s with each filter', (order, compare) => {
  for (const [filter, isMatch] of filters) {
    const expected = known
      .filter(isMatch)
      .sort(compare)
      .map(({ id }) => id);
    expect(cluster.listIds({ limit: 500, ...filter, order }), JSON.stringify(filter)).toEqual(
      expected,
    );
  }
});

const search = (terms: string) =>
  cluster.ask('task.search', { search: terms }) as unknown as SearchReply;

test('what excludes the calls reads no block', () => {
  cluster.run(3000);
  const before = cluster.first.history.blockReads;
  expect(cluster.listIds({ kind: 'command', order: 'newest' })).toHaveLength(7);
  expect(cluster.listIds({ name: 'job' })).toHaveLength(3);
  expect(search('kind:command').found).toBe(7);
  expect(search('job').found).toBe(3);
  expect(cluster.first.history.blockReads).toBe(before);
});

test('a search finds calls by state, function, number and id, and says if it omits some', () => {
  const count = (isMatch: (task: Known) => boolean) => known.filter(isMatch).length;
  expect(search('state:failed').found).toBe(count(({ state }) => state === 'TASK_FAILED'));
  expect(search('function:other')).toMatchObject({ found: 900 });
  expect(search('id:440-460').found).toBe(21);
  for (const { id, number } of [known[4]!, known[500]!])
    for (const terms of [id, id.slice(0, -3), `id:${id}`, `id:${number}`, `kind:call ${number}`])
      expect(
        search(terms).rows.map(({ taskId }) => taskId),
        terms,
      ).toEqual([id]);
  const all = search('');
  expect(all.counts.failed).toBe(search('state:failed').found);
  expect(all.found).toBeLessThan(known.length);
  expect(search('function:other').callsOmittedBeforeMs).toBeUndefined();
  expect(all.callsOmittedBeforeMs).toBeDefined();
});

test.each([
  ['other', { search: 'function:other' }],
  ['echo', { function: 'echo' }],
])('retries the failed calls of %s with their inputs', (name, selection) => {
  const failed = known.filter((task) => task.function === name && task.state === 'TASK_FAILED');
  const reply = cluster.ask('task.bulk', { do: 'retry', ...selection }) as TaskReplies['bulk'];
  expect(reply).toMatchObject({ count: failed.length });
  expect(cluster.get(reply.taskIds[1]!).request).toMatchObject({ function: name, input: 100 });
});
