/**
 * The output of a framework's task can be read while its agent keeps it, even after the master has
 * forgotten the task.
 */
import { expect, test } from 'vitest';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

function withEndedTask() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4, mem: 1024 });
  cluster.run(100);
  const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' } });
  cluster.world.runUntil(() => framework.offers.length > 0);
  agent.onLaunch = ({ attemptId }) => {
    agent.run(attemptId);
    agent.finish(attemptId);
  };
  framework.scheduler.launch(framework.take(), [framework.task('t1', 'a1')]);
  while (framework.updates.at(-1)?.state !== 'TASK_FINISHED') {
    cluster.run(100);
    for (const status of framework.updates) framework.scheduler.acknowledge(status);
  }
  cluster.run(100);
  const kept = [...cluster.coord.nodes.keys()].filter((path) => /\/fw\/tasks\/./.test(path));
  expect(kept).toEqual([]);
  return { cluster, master, framework, status: framework.updates.at(-1)! };
}

/** Returns the output, or the error. */
function read(
  cluster: SmallCluster,
  framework: TestFramework,
  { task_id, agent_id }: Partial<TaskStatus>,
) {
  let answer: unknown;
  const of = { taskId: task_id!, ...(agent_id && { agentId: agent_id }) };
  framework.scheduler.readOutput(of, (result) => {
    answer = result.ok ? result.reply : result.error.message;
  });
  cluster.run(100);
  return answer;
}

test('after the end was acknowledged, under this master and the next one', () => {
  const { cluster, master, framework, status } = withEndedTask();
  expect(read(cluster, framework, status)).toMatchObject({ offset: 0, size: 3 });
  cluster.failOver(master);
  cluster.world.runUntil(() => framework.masters.length === 2);
  expect(read(cluster, framework, status)).toMatchObject({ offset: 0, size: 3 });
  let followed: unknown;
  const of = { taskId: status.task_id, agentId: status.agent_id! };
  framework.scheduler.followOutput(of, (result) => {
    followed = result.ok && result.reply;
  });
  cluster.run(100);
  expect(followed).toMatchObject({ stdout_offset: 3 });
});

test('without an agent id, the error says what to specify', () => {
  const { cluster, framework, status } = withEndedTask();
  expect(read(cluster, framework, { task_id: status.task_id })).toContain('"agent_id"');
  expect(read(cluster, framework, { ...status, agent_id: { value: 'a2' } })).toContain(
    'not registered',
  );
  expect(read(cluster, framework, { ...status, task_id: { value: 't2' } })).toBe(
    'agent a1 has no output of task t2: it has been deleted, or its file belongs to another account',
  );
});

test('by no other framework, and of no task that was submitted', () => {
  const { cluster, status } = withEndedTask();
  const other = new TestFramework(cluster.world, 'f2', { id: { value: 'fw2' } });
  cluster.world.runUntil(() => other.link.state() === 'subscribed');
  expect(read(cluster, other, status)).toContain('no output of task t1');
  // The framework's ids resemble those of tasks with an idempotency key.
  cluster.submit({ name: 'secret', idempotencyKey: 'backup' });
  cluster.run(1_000);
  const key = new TestFramework(cluster.world, 'f3', { id: { value: 'key' } });
  cluster.world.runUntil(() => key.link.state() === 'subscribed');
  expect(read(cluster, key, { ...status, task_id: { value: 'backup' } })).toContain('no output');
});
