/** Fair share between authenticated users, in a virtual cluster with one agent of two cpus. */
import { expect, test } from 'vitest';
import { formatExplanation } from '#protocol/tasks/text/format-explanation.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { MultiUserCluster } from './multi-user-cluster.ts';

const resources = { cpus: 1, mem: 16 };
const getUsage = (users: MultiUserCluster) =>
  users.do('nil', 'role.shares').shares[0].usageCpuSeconds;

test("a single task goes before another user's array, and explain shows the factors", () => {
  const users = new MultiUserCluster();
  users.submit('ada', { command: 'sleep 3', resources, array: { indices: '1-10000' } });
  users.cluster.run(1_000);
  const taskId = users.submit('eve', { command: 'true', resources });
  const reply = users.do('eve', 'task.explain', { taskId });
  expect(reply.ahead).toBe(0);
  expect(formatExplanation(reply, 0).join()).toMatch(
    /priority 0, fair share 1.000, age 0.000.*2 users/,
  );
  users.cluster.run(4_000);
  expect(users.getState(taskId)).toBe('TASK_FINISHED');
});

test('usage and the half-life survive a change of leader, and only changes are written', () => {
  const users = new MultiUserCluster({ masters: 2 });
  const { cluster } = users;
  const countWrites = () =>
    users.do('local', 'znode.exists', { path: `${treePaths.fairShare}/usage` }).stat.version;
  users.do('oli', 'policy.set', { policy: 'fcfs', halfLifeSeconds: 7 * 86_400 });
  users.do('oli', 'policy.set', { policy: 'drf' });
  const taskId = users.submit('ada', { resources });
  const startMs = cluster.world.nowMs;
  cluster.run(30_000);
  expect(countWrites()).toBe(0);
  cluster.leader.process.crash('process');
  cluster.run(20_000);
  expect(users.do('nil', 'role.shares').halfLifeSeconds).toBe(7 * 86_400);
  expect(getUsage(users) / ((cluster.world.nowMs - startMs) / 1000)).toBeCloseTo(1, 1);
  users.do('ada', 'task.kill', { taskId });
  cluster.run(10_000);
  const writes = countWrites();
  cluster.run(400_000);
  expect(countWrites()).toBe(writes);
});
