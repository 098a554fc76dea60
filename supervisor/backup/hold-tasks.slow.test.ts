/** The tasks of a master are copied to a second cluster, as a restore or a recovery copies them. */
import { expect, test } from 'vitest';
import { successor } from '#actors/coord/znodes/snapshot/snapshot.ts';
import { toImage, znodeStates } from '#actors/coord/znodes/state-machine.ts';
import { CallCluster } from '#actors/framework/tasks/calls/testing/call-cluster.ts';
import { MemoryHistory } from '#actors/framework/tasks/history/memory-store.ts';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { holdUnfinishedTasks } from './hold-tasks.ts';

const small = { resources: { cpus: 0.1, mem: 10 } };
const HOUR_MS = 3_600_000;

function start(cluster = new SmallCluster(), agentId = 'old-M01234567-S1') {
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent(agentId, master, { cpus: 8 });
  const launched: string[] = [];
  agent.onLaunch = ({ attemptId }) => {
    launched.push(attemptId.replace(/-[^_]*(_\d+)?\..*/, '$1'));
    agent.run(attemptId);
  };
  cluster.run(5_000);
  const listHolds = () =>
    (cluster.ask('cluster.overview', {}).problems as Problem[]).filter(
      ({ code }) => code === 'TASK_HELD',
    );
  const release = () => {
    const { count } = cluster.ask('task.bulk', { do: 'release', cause: 'restore' });
    cluster.run(5_000);
    return count;
  };
  return { cluster, master, agent, launched, listHolds, release };
}

function restore(from: SmallCluster, { keepsAgents = false, afterMs = 60_000 } = {}) {
  const image = toImage(znodeStates.empty({ members: [] }));
  const { tree } = image;
  const template = tree.find('/')!.record();
  for (const [path, { data }] of from.coord.nodes)
    if (path.startsWith(treePaths.root)) tree.restore({ ...template, path, data });
  const cluster = new SmallCluster();
  cluster.world.clock.skip(from.world.clock.monotonicMs() + afterMs);
  const count = holdUnfinishedTasks(image, cluster.world.clock.wallMs(), { keepsAgents });
  for (let node = tree.find('/'); node !== undefined; node = successor(node))
    if (!cluster.coord.nodes.has(node.path))
      cluster.coord.write('create', {
        path: node.path,
        data: node.data,
      });
  return { count, cluster };
}

test('a restore holds every unfinished batch task, and one request releases exactly those', () => {
  const before = start();
  const submit = (name: string, more = {}) => before.cluster.submit({ name, ...small, ...more });
  const elsewhere = { constraints: [{ attribute: 'hostname', like: 'new.*' }] };
  const ended = submit('ended');
  const ids = [
    submit('running'),
    submit('once', { requeue: false }),
    submit('gang', { gang: { ranks: 2, perAgent: 2 } }),
    submit('queued', elsewhere),
    submit('delayed', { beginAtMs: before.cluster.world.clock.wallMs() + 30_000 }),
    submit('array', { array: { indices: '1-3', atOnce: 2 } }),
    submit('waiting', { array: { indices: '1-3' }, ...elsewhere }),
  ];
  ids.push(submit('blocked', { dependsOn: [ids[0]] }));
  const own = submit('own', { held: true });
  before.cluster.ask('service.apply', { name: 'web', command: 'serve', ...small });
  before.cluster.run(5_000);
  before.agent.finish(before.cluster.attempt(ended));
  before.cluster.ask('task.hold', { taskId: `${ids[6]}_2` });
  before.cluster.run(500);

  const restored = restore(before.cluster);
  const { cluster, master, agent, launched, listHolds, release } = start(
    restored.cluster,
    'new-M01234567-S2',
  );
  cluster.failOver(master);
  cluster.run(120_000);
  expect(launched).toEqual([expect.stringMatching(/^web/)]);
  expect(restored.count).toBe(8);
  expect(ids.map((id) => cluster.get(id).holdCause)).toEqual(ids.map(() => 'restore'));
  for (const taskId of ids)
    expect(cluster.ask('task.explain', { taskId }).summary).toContain('before the restore');
  expect(listHolds()).toMatchObject([
    {
      message: '8 tasks are held that may have run before the restore',
      remedy: expect.stringContaining('"mesozoo release --cause restore"'),
    },
  ]);

  // A hold by hand keeps a task back.
  cluster.ask('task.hold', { taskId: ids[1] });
  expect(release()).toBe(7);
  agent.finish(cluster.attempt(ids[0]!, 2));
  cluster.run(1_000);
  expect(launched.slice(1).sort().join(' ')).toBe(
    'array_1 array_2 blocked delayed gang gang queued running waiting_1 waiting_3',
  );
  expect([own, ids[1]!, `${ids[6]}_2`].map((id) => cluster.get(id).held)).toEqual([
    true,
    true,
    true,
  ]);
  expect([listHolds(), release(), cluster.crashes]).toEqual([[], 0, []]);
});

test('a search for the cause lists and counts what its release takes', () => {
  const before = start();
  const submit = (name: string, more = {}) => before.cluster.submit({ name, ...small, ...more });
  const array = submit('array', { array: { indices: '1-8', atOnce: 1 } });
  submit('single');
  submit('own', { held: true });
  for (const index of [1, 2, 3]) {
    before.cluster.run(500);
    before.agent.finish(before.cluster.attempt(`${array}_${index}`));
  }
  before.cluster.run(500);
  const { cluster } = start(restore(before.cluster).cluster, 'new-M01234567-S2');
  cluster.run(120_000);
  expect(cluster.get(array).array).toMatchObject({ held: true, running: 0, waiting: 5 });
  const release = (search: string, dryRun: boolean) =>
    cluster.ask('task.bulk', { do: 'release', search, dryRun }).count;
  expect(release(`id:${array}`, true)).toBe(5);

  cluster.ask('task.hold', { taskId: `${array}_8` });
  const search = 'cause:restore';
  expect(cluster.ask('task.search', { search })).toMatchObject({
    found: 5,
    rows: [{ name: 'single' }, { name: 'array' }],
  });
  expect(cluster.ask('task.search', { search: 'cause:repeat' }).found).toBe(0);
  expect(cluster.refusal('task.search', { search: 'cause:x' }).message).toContain(
    'restore, repeat',
  );
  expect([release(search, false), release(search, false)]).toEqual([5, 0]);
  expect(cluster.get(`${array}_8`).held).toBe(true);
});

test('after a recovery a running task goes on, and is held if its agent no longer has it', () => {
  const before = start();
  const [running, forgotten] = ['running', 'forgotten'].map((name) =>
    before.cluster.submit({ name, ...small }),
  ) as [string, string];
  before.cluster.run(1_000);
  const { cluster } = restore(before.cluster, { keepsAgents: true });
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent(before.agent.agentId, master, { cpus: 8 });
  const attemptId = before.cluster.attempt(running);
  agent.attempts.set(attemptId, before.agent.attempts.get(attemptId)!);
  agent.register();
  cluster.run(60_000);
  expect([cluster.get(running), cluster.get(forgotten)]).toMatchObject([
    { state: 'TASK_RUNNING', attempts: 1 },
    { state: 'TASK_BLOCKED', attempts: 1, holdCause: 'restore' },
  ]);
  expect(cluster.get(running).holdCause).toBeUndefined();
  agent.finish(attemptId);
  cluster.run(100);
  expect(cluster.get(running).state).toBe('TASK_FINISHED');
});

test('the run with which a schedule catches up is held, and later ones are not', () => {
  const before = start();
  const task = { name: 'hourly', command: 'true', ...small };
  before.cluster.ask('cron.add', { schedule: '0 * * * *', task });
  before.cluster.run(100);
  const restored = restore(before.cluster, { afterMs: 3 * HOUR_MS });
  const { cluster, agent, launched, release } = start(restored.cluster);
  expect([launched.length, release(), launched.length]).toEqual([0, 1, 1]);
  for (const attemptId of agent.attempts.keys()) agent.finish(attemptId);
  cluster.run(100);
  cluster.world.clock.skip(HOUR_MS);
  cluster.run(30_000);
  expect(launched).toHaveLength(2);
});

test('a damaged record does not stop a restore, and a second restore holds the same tasks', () => {
  const { cluster } = start();
  const [damaged] = ['damaged', 'intact'].map((name) => cluster.submit({ name, ...small }));
  cluster.run(100);
  cluster.coord.write('set', { path: treePaths.taskState(damaged as TaskId), data: '{' });
  const first = restore(cluster);
  start(first.cluster);
  expect([first.count, restore(first.cluster).count]).toEqual([1, 1]);
});

test('a restore holds the unfinished calls, and keeps the results and numbers in its history', () => {
  let world: SmallCluster['world'];
  const history = new MemoryHistory((run) => world.clock.after(0, run));
  const before = new CallCluster({ history });
  world = before.world;
  const worker = before.addWorker({ concurrency: 1 });
  const ended = before.call({ input: 'kept' });
  before.run(5_000);
  worker.run = () => undefined;
  const unfinished = [before.call(), before.call()];
  before.run(1_000);
  const { cluster } = restore(before);
  // A backup copies the history after the tree.
  worker.run = () => ({});
  worker.finish(unfinished[0]!);
  const later = before.call({ input: 'later' });
  before.run(5_000);

  world = cluster.world;
  const master = cluster.master('m1', { history });
  cluster.lead(master);
  cluster.run(120_000);
  expect(unfinished.map((id) => cluster.get(id).holdCause)).toEqual(['restore', 'restore']);
  expect(cluster.get(ended).attempt!.result).toBe('kept');
  const added = cluster.ask('task.submit', { function: 'echo' });
  expect(added.number).toBe(cluster.get(later).number + 1);
  cluster.failOver(master);
  const ids = [...unfinished, added.taskId as string];
  expect(ids.map((id) => cluster.get(id).holdCause)).toEqual(['restore', 'restore', undefined]);
  cluster.ask('task.bulk', { do: 'release', cause: 'restore', kind: 'call' });
  expect(ids.map((id) => cluster.get(id).state)).toEqual(ids.map(() => 'TASK_QUEUED'));
  expect(cluster.crashes).toEqual([]);
});
