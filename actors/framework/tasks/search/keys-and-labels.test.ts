import { beforeAll, expect, test } from 'vitest';
import type { SearchReply, TaskRow } from '#protocol/tasks/task-search.ts';
import { ArchiveCluster, Disk } from '../history/testing/archive-cluster.ts';

let cluster: ArchiveCluster;

beforeAll(() => {
  cluster = new ArchiveCluster((defer) => new Disk(defer));
  cluster.addWorker();
  cluster.ask('user.add', { name: 'ada' });
  const labels = { team: 'a,b=c' };
  cluster.call({ name: 'archived', idempotencyKey: 'order:1,2', labels });
  cluster.call({ name: 'other', labels: { team: 'x' } });
  cluster.submit({ name: 'held', idempotencyKey: 'nightly', labels, held: true });
  const own = { name: 'of-ada', command: 'true', idempotencyKey: 'nightly', labels, held: true };
  expect(cluster.ask('as.ada.task.submit', own).error).toBeUndefined();
  cluster.run(5000);
  expect(cluster.ask('task.history', {})).toMatchObject({ calls: { inTree: 0 } });
});

test.each([
  ['', 'key:order:1,2', ['archived']],
  ['', 'key:nightly', ['held']],
  ['', 'key:nightly owner:ada', ['of-ada']],
  ['', 'key:order', []],
  ['', 'label:team=a,b=c', ['of-ada', 'held', 'archived']],
  ['', 'label:team kind:call', ['other', 'archived']],
  ['', 'label:constructor', []],
  ['as.ada.', 'key:nightly', ['of-ada']],
  ['as.ada.', 'label:team', ['of-ada']],
])('%stask.search for %s finds %j', (prefix, search, names) => {
  const { rows } = cluster.ask(`${prefix}task.search`, { search }) as unknown as SearchReply;
  expect(rows.map((row) => (row as TaskRow).name)).toEqual(names);
});

test('a bulk action takes the terms, and refuses an empty one', () => {
  const count = (search: string) => cluster.ask('task.bulk', { do: 'kill', search, dryRun: true });
  expect(count('label:team')).toMatchObject({ count: 2 });
  expect(count('key:nightly')).toMatchObject({ count: 1 });
  expect(count('label:')).toMatchObject({ error: { code: 'BAD_REQUEST' } });
});

test('schedule: finds the runs of a schedule, and no other task of their name', () => {
  const task = { name: 'dump', command: 'true', resources: { cpus: 1000 } };
  for (const name of ['daily', 'daily-2'])
    cluster.ask('as.ada.cron.add', { name, schedule: '0 0 1 1 *', task });
  const run = (name: string) => {
    const { taskId } = (cluster.ask('as.ada.cron.run', { name }).tasks as TaskRow[])[0]!;
    cluster.ask('task.kill', { taskId });
    return { taskId };
  };
  const [first, , second] = ['daily', 'daily-2', 'daily'].map(run);
  cluster.ask('as.ada.task.submit', { ...task, idempotencyKey: 'dump' });
  const { rows } = cluster.ask('task.search', { search: 'schedule:daily owner:ada' });
  expect(rows).toMatchObject([second, first]);
});
