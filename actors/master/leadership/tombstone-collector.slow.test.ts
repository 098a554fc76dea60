/** The records of removed users and gone agents expire, count against no limit, and grant nothing. */
import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

function start() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const passDays = (days: number) => {
    for (let day = 0; day < days; day++) {
      cluster.world.clock.suspend(86_400_000);
      cluster.run(10_000);
    }
  };
  const list = (parent: string) =>
    [...cluster.coord.nodes.keys()].flatMap((path) => path.split(`${parent}/`).slice(1));
  const addAndRemove = (name: string) => {
    expect(cluster.refusal('user.add', { name })).toBeUndefined();
    cluster.ask('user.remove', { name });
  };
  return { cluster, master, passDays, list, addAndRemove };
}

test('removed users do not count against the limit, and all of them expire', () => {
  const { passDays, list, addAndRemove } = start();
  for (let index = 0; index < limits.users + 10; index++) addAndRemove(`student${index}`);
  passDays(1);
  expect(list(treePaths.users)).toHaveLength(limits.users);
  passDays(9);
  expect(list(treePaths.users)).toEqual([]);
});

test("a removed user's record stays until a week after the last task", () => {
  const { cluster, master, passDays, list } = start();
  cluster.ask('user.add', { name: 'ada' });
  const { taskId } = cluster.ask('as.ada.task.submit', { name: 'waits', command: 'true' });
  expect(taskId).toBeDefined();
  cluster.ask('user.remove', { name: 'ada' });
  passDays(20);
  cluster.ask('task.kill', { taskId });
  passDays(6);
  expect(list(treePaths.users)).toEqual(['ada']);
  cluster.failOver(master);
  passDays(4);
  expect(list(treePaths.users)).toEqual([]);
});

test.each([false, true])('an expired user is no unknown principal (damage: %s)', (isDamaged) => {
  const { cluster, master, passDays, list, addAndRemove } = start();
  const logIn = (name: string) => cluster.ask('agent.request.login', { name }).owner;
  addAndRemove('ada');
  passDays(8);
  expect(list(treePaths.users)).toEqual([]);
  if (isDamaged) cluster.coord.write('set', { path: treePaths.removedUsers, data: '"AAAA"' });
  cluster.failOver(master);
  expect([logIn('ada'), logIn('marathon')]).toEqual([undefined, isDamaged ? undefined : 'local']);
  cluster.ask('user.add', { name: 'ada' });
  expect(logIn('ada')).toBe('ada');
});

test('gone agents block no drain and expire, except one that still tries to register', () => {
  const { cluster, master, passDays, list } = start();
  const [running] = ['a1', 'a2'].map((id) => cluster.agent(id, master));
  cluster.run(100);
  cluster.ask('cluster.gone', { agentId: 'a1' });
  // As release 1.3 wrote them.
  const data = JSON.stringify({ state: 'gone', hostname: 'cloud', sinceMs: 0 });
  for (let index = 0; index < limits.agentsInMaintenance; index++)
    cluster.coord.write('create', { path: `${treePaths.maintenance}/cloud${index}`, data });
  cluster.failOver(master);
  cluster.run(5_000);
  expect(cluster.refusal('cluster.drain', { agentId: 'a2' })).toBeUndefined();
  for (let day = 0; day < 20; day++) {
    running!.restart();
    passDays(1);
  }
  expect(list(treePaths.maintenance)).toEqual(['a1', 'a2']);
  expect(cluster.ask('cluster.agents', {}).agents).toHaveLength(2);
});

test('a record from a clock that was years ahead expires a week after the correction', () => {
  const { cluster, master, passDays, list } = start();
  const data = JSON.stringify({ state: 'gone', hostname: 'h', sinceMs: 0, unusedSinceMs: 9e12 });
  cluster.coord.write('create', { path: treePaths.maintenance, data: '' });
  cluster.coord.write('create', { path: `${treePaths.maintenance}/a1`, data });
  cluster.failOver(master);
  passDays(6);
  expect(list(treePaths.maintenance)).toEqual(['a1']);
  passDays(3);
  expect(list(treePaths.maintenance)).toEqual([]);
});

test('a removed user stays while the account has another user, whom it must not identify', () => {
  const { cluster, passDays, list } = start();
  for (const name of ['ada', 'bob']) cluster.ask('user.add', { name, account: 'lab' });
  cluster.ask('user.remove', { name: 'bob' });
  passDays(9);
  expect(list(treePaths.users)).toEqual(['ada', 'bob']);
  cluster.ask('user.remove', { name: 'ada' });
  passDays(9);
  expect(list(treePaths.users)).toEqual([]);
});
