/**
 * A directory or account that a request merely names is proved at the submission
 * (docs/design/scheduling.md#prerequisites-of-a-launch).
 */
import { expect, test } from 'vitest';
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import { unpack } from '#protocol/core/codec.ts';
import { SmallCluster } from './testing/small-cluster.ts';

const cwd = '/data/run';
const request = { name: 'job', command: 'true', cwd };
const missing: Obstacle = { kind: 'directory', path: cwd, message: 'gone', isMissing: true };

function createWorld(...obstacles: (Obstacle | undefined)[]) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agents = obstacles.map((obstacle, at) =>
    Object.assign(cluster.agent(`a${at + 1}`, master), { obstacle }),
  );
  cluster.run(4_000);
  const sent = { probes: 0 };
  cluster.world.ports('spy').transport.subscribe('mz.agent.to.*', ({ payload }) => {
    if ((unpack(payload) as { type: string }).type === 'probeDirectory') sent.probes += 1;
  });
  return { cluster, agents, sent };
}

test('a directory that every host misses is refused, and accepted as soon as one has it', () => {
  const { cluster, agents } = createWorld(missing, missing);
  const error = { code: 'NO_DIRECTORY', definite: true, message: expect.stringContaining(cwd) };
  expect(cluster.refusal('task.plan', request)).toMatchObject(error);
  expect(
    cluster.refusal('cron.add', { name: 'job', schedule: '@daily', task: request }),
  ).toMatchObject(error);
  expect(cluster.refusal('task.submit', request)).toMatchObject(error);
  expect(cluster.ask('task.list', {}).tasks).toEqual([]);
  agents[1]!.obstacle = undefined;
  expect(cluster.ask('task.submit', request)).toEqual({
    taskId: expect.any(String),
    number: 1,
    state: expect.any(String),
  });
});

test('a submission is not refused by a probe that began before it', () => {
  const { cluster, agents, sent } = createWorld(missing, missing);
  const submit = () => cluster.send('task.submit', Buffer.from(JSON.stringify(request)));
  const [early, late] = [submit(), submit()];
  cluster.world.runUntil(() => sent.probes > 2);
  for (const agent of agents) agent.obstacle = undefined;
  cluster.run(1_000);
  expect(early.answer).toMatchObject({ error: { code: 'NO_DIRECTORY' } });
  expect(late.answer).toHaveProperty('taskId');
});

test('a task that starts later gets only a warning', () => {
  const { cluster } = createWorld(missing, missing);
  const first = cluster.submit({ name: 'mkdir' });
  const beginAtMs = cluster.world.clock.wallMs() + 60_000;
  for (const later of [{ dependsOn: [first] }, { held: true }, { beginAtMs }, { singleton: true }])
    expect(cluster.ask('task.submit', { ...request, ...later })).toMatchObject({
      taskId: expect.any(String),
      warning: expect.stringContaining(cwd),
    });
});

test.each<[string, Obstacle | 'silent']>([
  ['does not answer', 'silent'],
  ['cannot mount it', { ...missing, isMissing: undefined, isUnmounted: true }],
])('a directory is accepted if one host %s', (_, other) => {
  const { cluster, agents } = createWorld(missing, missing);
  Object.assign(agents[1]!, other === 'silent' ? { silent: true } : { obstacle: other });
  expect(cluster.ask('task.submit', request)).toHaveProperty('taskId');
});

test("a container's directory need not exist on a host", () => {
  const { cluster, sent } = createWorld(missing, missing);
  expect(cluster.ask('task.submit', { ...request, sandbox: true })).toHaveProperty('taskId');
  expect(sent.probes).toBe(0);
});

test('an account that every host misses is refused, with or without a directory', () => {
  const unknown: Obstacle = { kind: 'account', message: 'unknown', isMissing: true };
  const { cluster } = createWorld(unknown, unknown);
  for (const directory of [{ cwd }, { cwd: undefined }, { cwd, cwdMarker: '1:2:3' }])
    expect(cluster.refusal('task.submit', { ...request, ...directory, user: 'bbo' })).toMatchObject(
      {
        code: 'BAD_REQUEST',
        message: expect.stringContaining('no host has the account bbo'),
      },
    );
});

test('a burst of submissions shares one probe, which waits for no silent host', () => {
  const { cluster, agents, sent } = createWorld(undefined, undefined);
  agents[1]!.silent = true;
  const beganMs = cluster.world.clock.monotonicMs();
  for (let count = 0; count < 10; count++) cluster.submit({ ...request, held: true });
  expect(cluster.world.clock.monotonicMs() - beganMs).toBeLessThan(500);
  expect(sent.probes).toBe(2);

  cluster.run(2_000);
  for (const agent of agents) Object.assign(agent, { silent: false, obstacle: missing });
  expect(cluster.refusal('task.submit', request).code).toBe('NO_DIRECTORY');
});

test('a directory that all hosts have costs a large cluster no more probes than a small one', () => {
  const { cluster, sent } = createWorld(...Array.from({ length: 40 }, () => undefined));
  cluster.submit({ ...request, held: true });
  cluster.run(100);
  expect(sent.probes).toBe(16);
});

test('a task finds the one host of many that has its directory, without trying each', () => {
  const { cluster, agents } = createWorld(...Array.from({ length: 40 }, () => missing));
  expect(cluster.refusal('task.submit', request).code).toBe('NO_DIRECTORY');
  agents[29]!.obstacle = undefined;
  const rejection = { reason: 'REASON_INSUFFICIENT_RESOURCES', obstacle: missing } as const;
  for (const agent of agents)
    agent.onLaunch = ({ attemptId }) =>
      agent.obstacle ? agent.status(attemptId, 'TASK_LOST', rejection) : agent.run(attemptId);
  const taskId = cluster.submit(request);
  cluster.run(3_000);
  expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_RUNNING', attempts: 2 });
});
