/** Warm standby: a new leader reads fewer znodes, and recovers the same state. */
import { expect, test } from 'vitest';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { defaultTiming } from '../config/options.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';

/** Long enough for at least one scan. */
const READ_MS = defaultTiming.standbyScanMs + 2_000;

/** Three tasks run, and the second master has read them. */
function waitingMaster() {
  const cluster = new SmallCluster();
  const first = cluster.master('m1');
  cluster.lead(first);
  const second = cluster.master('m2');
  const agent = cluster.agent('a1', first, { cpus: 16 });
  const start = (name: string) => {
    const id = cluster.submit({ name });
    cluster.run(50);
    agent.run(cluster.attempt(id));
    cluster.run(50);
    return id;
  };
  const tasks = { stays: start('stays'), ends: start('ends'), killed: start('killed') };
  cluster.run(READ_MS);
  const takeOver = () => {
    first.kill();
    cluster.expireSessions(first);
    cluster.lead(second);
    cluster.follow(second);
    cluster.run(1_000);
  };
  return { cluster, second, agent, tasks, start, takeOver };
}

/** Counts from now on. */
function requestsAt({ coord }: SmallCluster): { name: string; paths: string[] }[] {
  const requests: { name: string; paths: string[] }[] = [];
  const { refuse } = coord;
  coord.refuse = (name, request, member) => {
    requests.push({ name, paths: (request.paths as string[] | undefined) ?? [] });
    return refuse(name, request, member);
  };
  return requests;
}

function countRecords({ actor }: RunningMaster): number | undefined {
  const families = actor.metricFamilies();
  return families.find(({ name }) => name.endsWith('_preloaded_records'))?.samples[0]?.value;
}

test('the new leader reads only the changed znodes, and has the current state', () => {
  const { cluster, second, agent, tasks, start, takeOver } = waitingMaster();
  expect(countRecords(second)).toBe(3);
  agent.finish(cluster.attempt(tasks.ends));
  cluster.ask('task.kill', { taskId: tasks.killed });
  const late = start('late');
  const requests = requestsAt(cluster);
  takeOver();

  const read = requests.flatMap(({ paths }) => paths).join(' ');
  expect(read).not.toContain(tasks.stays);
  for (const id of [tasks.ends, tasks.killed, late]) expect(read).toContain(id);
  expect(cluster.get(tasks.stays).state).toBe('TASK_RUNNING');
  expect(cluster.get(tasks.ends).state).toBe('TASK_FINISHED');
  expect(cluster.get(tasks.killed).state).toMatch(/TASK_KILL/);
  expect(cluster.get(late).state).toBe('TASK_RUNNING');
  expect(countRecords(second)).toBe(0);

  agent.finish(cluster.attempt(tasks.stays));
  cluster.run(100);
  expect(cluster.get(tasks.stays).state).toBe('TASK_FINISHED');
  expect(cluster.crashes).toEqual([]);
});

test('a queue starts in the order that the changes after the last scan have given it', () => {
  const { cluster, agent, tasks, takeOver } = waitingMaster();
  const submit = (name: string, priority = 0) =>
    cluster.submit({ name, priority, resources: { cpus: 16 } });
  const [first, held, killed, second, raised] = ['a', 'b', 'c', 'd', 'e'].map((name) =>
    submit(name),
  );
  cluster.run(READ_MS);
  cluster.ask('task.hold', { taskId: held });
  cluster.ask('task.kill', { taskId: killed });
  cluster.ask('task.change', { taskId: raised, changes: { priority: 2 } });
  const expected = [raised!, submit('late', 1), first!, second!];
  takeOver();
  expect(cluster.ask('cluster.frameworks', {})).toMatchObject({ frameworks: [{ requests: 4 }] });

  for (const id of Object.values(tasks)) agent.finish(cluster.attempt(id));
  for (const id of expected) {
    cluster.run(100);
    agent.run(cluster.attempt(id));
    cluster.run(2_000);
    agent.finish(cluster.attempt(id));
  }
  cluster.run(100);
  expect(agent.started.slice(3)).toEqual(expected.map((id) => cluster.attempt(id)));
  expect(cluster.ask('cluster.frameworks', {})).toMatchObject({ frameworks: [{ requests: 0 }] });
});

test('deleted znodes are dropped from the cache', () => {
  const { cluster, second, agent, tasks, takeOver } = waitingMaster();
  const id = tasks.ends as TaskId;
  agent.finish(cluster.attempt(id));
  cluster.run(READ_MS);
  expect(countRecords(second)).toBe(3);
  for (const path of [treePaths.taskState(id), treePaths.task(id)])
    cluster.coord.write('delete', { path });
  takeOver();
  expect(cluster.refusal('task.get', { taskId: id }).code).toBe('NO_TASK');
});

test('a standby sends no requests while nothing is written', () => {
  const { cluster } = waitingMaster();
  cluster.run(3 * READ_MS);
  const requests = requestsAt(cluster);
  cluster.run(3 * READ_MS);
  expect(requests.filter(({ name }) => name === 'children')).toEqual([]);
});

test('a standby stops instead of leading if the records have moved to a newer format', () => {
  const { cluster, takeOver } = waitingMaster();
  cluster.coord.write('set', { path: treePaths.root, data: '99' });
  expect(takeOver).toThrow();
  expect(cluster.crashes).toMatchObject([{ code: 'UNSUPPORTED_FORMAT' }]);
});
