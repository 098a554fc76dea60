/** Backfill through the task API, across a change of leader. */
import { expect, test } from 'vitest';
import { SmallCluster } from '../testing/small-cluster.ts';

function startCluster() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a', master);
  cluster.run(4_000);
  const submit = (name: string, cpus: number, timeoutSeconds?: number) => {
    const id = cluster.submit({ name, resources: { cpus, mem: 32 }, timeoutSeconds });
    cluster.run(50);
    return id;
  };
  const failOver = () => {
    cluster.failOver(master);
    agent.register();
    cluster.run(4_000);
  };
  return { cluster, agent, submit, failOver };
}

test('a new leader knows the time limits of running tasks and the history of finished ones', () => {
  const { cluster, agent, submit, failOver } = startCluster();
  for (const _ of [1, 2]) {
    const attemptId = cluster.attempt(submit('report', 1));
    agent.run(attemptId);
    agent.finish(attemptId);
    cluster.run(50);
  }
  const running = submit('running', 2, 600);
  agent.run(cluster.attempt(running));
  const large = submit('large', 4);
  const expectedStartMs = cluster.get(running).attempt!.stagedAtMs + 600_000;
  expect(cluster.get(large)).toMatchObject({ expectedStartMs });
  cluster.run(2_000);
  failOver();
  expect(cluster.ask('task.explain', { taskId: large })).toMatchObject({ expectedStartMs });
  expect(cluster.get(submit('unknown', 1)).attempts).toBe(0);
  expect(cluster.get(submit('report', 1)).attempts).toBe(1);
});

test('a reservation stays with its task, even if the new leader would serve another first', () => {
  const { cluster, agent, submit, failOver } = startCluster();
  cluster.ask('policy.set', { policy: 'lrf' });
  agent.run(cluster.attempt(submit('running', 2)));
  const large = submit('large', 4);
  // After a hundred others, `lrf` reserves for the large task. A new leader counts from zero.
  let small = submit('small-0', 1);
  for (let count = 1; cluster.get(small).attempts > 0; count++) {
    agent.run(cluster.attempt(small));
    agent.finish(cluster.attempt(small));
    small = submit(`small-${count}`, 1);
  }
  cluster.run(2_000);
  failOver();
  expect(cluster.ask('task.explain', { taskId: small })).toMatchObject({
    agents: [{ lacks: [`held for ${large}`] }],
  });
});
