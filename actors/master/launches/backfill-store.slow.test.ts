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
  const large = submit('large', 4, 60);
  const expectedStartMs = cluster.get(running).attempt!.stagedAtMs + 600_000;
  expect(cluster.get(large)).toMatchObject({ expectedStartMs });
  expect(cluster.ask('task.search', { search: 'large' })).toMatchObject({
    rows: [{ expectedStartMs }],
  });
  cluster.run(2_000);
  failOver();
  expect(cluster.ask('task.explain', { taskId: large })).toMatchObject({ expectedStartMs });
  expect(cluster.get(submit('report', 1)).attempts).toBe(0);
  // Only the history tells that the report, which has no limit, will take a second.
  expect(cluster.get(submit('last', 4))).toMatchObject({
    expectedStartMs: expectedStartMs + 61_000,
  });
});

test('a dry run leaves no trace in the expected starts of a long queue', () => {
  const { cluster, agent, submit } = startCluster();
  agent.run(cluster.attempt(submit('running', 4, 600)));
  const next = submit('next', 4, 600);
  const { expectedStartMs } = cluster.get(next);
  const request = { name: 'many', command: 'true', resources: { cpus: 4 }, timeoutSeconds: 60 };
  for (let count = 0; count < 300; count++) cluster.submit(request);
  expect(cluster.ask('task.plan', { ...request, priority: 1 })).toMatchObject({
    number: 303,
    expectedStartMs,
    expectedHosts: [expect.any(String)],
  });
  expect(cluster.get(next)).toMatchObject({ expectedStartMs });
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

test('a gang keeps its idle agent while another registers again, also with a new leader', () => {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const [busy, idle] = [cluster.agent('busy', master), cluster.agent('idle', master)];
  cluster.run(4_000);
  const resources = { cpus: 4, mem: 32 };
  const constraints = [{ attribute: 'agentId', equals: 'busy' }];
  const running = cluster.submit({ name: 'running', resources, constraints, timeoutSeconds: 600 });
  cluster.run(50);
  busy.run(cluster.attempt(running));
  const gang = cluster.submit({ name: 'gang', resources, gang: { ranks: 2 } });
  const small = cluster.submit({ name: 'small' });
  cluster.run(2_000);
  const expectHeld = () =>
    expect(cluster.ask('task.explain', { taskId: small })).toMatchObject({
      agents: expect.arrayContaining([expect.objectContaining({ lacks: [`held for ${gang}`] })]),
    });
  expectHeld();
  busy.restart();
  busy.register();
  cluster.run(2_000);
  expectHeld();
  busy.silent = true;
  cluster.failOver(master);
  idle.register();
  cluster.run(2_000);
  expectHeld();
  busy.silent = false;
  busy.register();
  cluster.run(2_000);
  expectHeld();
  const short = cluster.submit({ name: 'short', timeoutSeconds: 60 });
  cluster.run(50);
  expect([gang, short].map((id) => cluster.get(id).attempts)).toEqual([0, 1]);
});
