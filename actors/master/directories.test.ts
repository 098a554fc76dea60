/**
 * Tasks that start in their submit directory are placed only on agents that see that same
 * directory.
 */
import { beforeEach, expect, test } from 'vitest';
import { unpack } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { Seal } from '../shared/auth/seal.ts';
import type { FakeAgent } from './testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from './testing/small-cluster.ts';

const cwd = '/home/me/project';
const cwdMarker = `.mesozoo-${'0'.repeat(32)}`;
const request = { name: 'build', command: './build.sh', cwd, cwdMarker };
let cluster: SmallCluster;
let master: RunningMaster;
beforeEach(() => {
  cluster = new SmallCluster();
  master = cluster.master('m1');
  cluster.lead(master);
});

function agent(id: string, print?: string, hasMark = true): FakeAgent {
  const made = cluster.agent(id, master);
  if (print !== undefined) made.directories.set(cwd, print);
  if (print !== undefined && hasMark) made.directories.set(`${cwd}/${cwdMarker}`, print);
  return made;
}

test('a task goes to the agent that sees the marker file, not to one with a directory of the same name', () => {
  agent('a1');
  agent('a2', '1:2:3', false);
  agent('a3', '1:2:3');
  cluster.run(100);
  const tasks = [1, 2, 3].map(() => cluster.submit(request));
  cluster.run(1_000);
  expect(tasks.map((id) => cluster.get(id).attempt?.agentId)).toEqual(['a3', 'a3', 'a3']);
  expect(cluster.get(tasks[0]!).request).toMatchObject({ cwd });
  expect(cluster.get(tasks[0]!).request).not.toHaveProperty('cwdMarker');
  expect(cluster.crashes).toEqual([]);
});

test('a restored task goes only to the successor of an agent that had its directory', () => {
  agent('a1', '1:2:3');
  cluster.run(100);
  const taskId = cluster.submit({ ...request, held: true });
  const path = treePaths.task(taskId as TaskId);
  const stored = Buffer.from(cluster.coord.nodes.get(path)!.data).toString();
  cluster.coord.write('set', { path, data: Buffer.from(stored.replace('"a1"', '"worker-*"')) });
  master = cluster.failOver(master);
  cluster.ask('task.release', { taskId });
  const successorId = 'worker-abcdef-0123456789abcdef-S1';
  const successor = agent(successorId);
  cluster.run(12_000);
  expect(cluster.get(taskId).state).toBe('TASK_QUEUED');
  successor.directories.set(cwd, '9:9:9');
  cluster.run(12_000);
  expect(cluster.get(taskId).attempt?.agentId).toBe(successorId);
});

test('if no agent has the directory, the error names a remedy', () => {
  agent('a1', '1:2:3', false);
  cluster.run(4_000);
  const error = cluster.refusal('task.submit', request);
  expect(error).toMatchObject({ code: 'NO_DIRECTORY', definite: true });
  expect(error.message).toMatch(
    /no agent has the directory \/home\/me\/project: .*--source \. .*--include.*--cwd/,
  );
});

test('an agent that registers during the search is asked too', () => {
  cluster.run(4_000);
  const pending = cluster.send('task.submit', Buffer.from(JSON.stringify(request)));
  cluster.run(480);
  agent('a1', '1:2:3');
  cluster.run(2_000);
  expect(cluster.get(pending.answer!.taskId as string).attempt?.agentId).toBe('a1');
});

test.each([
  ['constraints', { constraints: [{ attribute: 'agentId', in: ['far'] }] }],
  ['resources', { resources: { gpus: 1 } }],
])('a task is refused if its %s admit only hosts that lack the directory', (_, narrowing) => {
  agent('head', '1:2:3');
  const other = agent('other');
  const far = cluster.agent('far', master, { gpus: 2 });
  cluster.run(4_000);
  const narrowed = { ...request, ...narrowing };
  // This leaves a cached result.
  cluster.submit(request);
  for (const isSilent of [false, true]) {
    other.silent = isSilent;
    expect(cluster.refusal('task.submit', narrowed)).toMatchObject({
      code: 'NO_DIRECTORY',
      message: expect.stringMatching(/only on .*far.*\/home\/me\/project .*--source \./),
    });
  }
  far.silent = true;
  expect(cluster.ask('task.submit', narrowed).state).toBe('TASK_QUEUED');
  far.silent = false;
  for (const path of [cwd, `${cwd}/${cwdMarker}`]) far.directories.set(path, '1:2:3');
  const taskId = cluster.submit(narrowed);
  cluster.run(500);
  expect(cluster.get(taskId).attempt?.agentId).toBe('far');
});

test.each([false, true])(
  'a task waits while its only agent is away, and keeps that agent (announced: %s)',
  (restarts) => {
    agent('a1');
    const away = agent('a2', '1:2:3');
    cluster.run(4_000);
    if (restarts) away.send({ type: 'leaving', epoch: away.epoch, restarts });
    away.silent = true;
    cluster.run(100);
    const { taskId, keepsMarker } = cluster.ask('task.submit', {
      ...request,
      resources: { cpus: 99 },
    });
    expect(keepsMarker).toBe(true);
    master = cluster.failOver(master);
    away.silent = false;
    cluster.run(15_000);
    away.directories.delete(`${cwd}/${cwdMarker}`);
    cluster.failOver(master);
    expect(cluster.ask('task.explain', { taskId })).toMatchObject({
      directory: { agents: ['a2'] },
    });
  },
);

test('a dry run lists the agents that lack the directory; without agents the task waits', () => {
  cluster.run(4_000);
  expect(cluster.ask('task.submit', request).state).toBe('TASK_QUEUED');
  agent('a1', '1:2:3', false);
  cluster.run(100);
  expect(cluster.ask('task.plan', request)).toMatchObject({
    runsNow: false,
    summary: expect.stringContaining('use --source . to send it'),
    agents: [
      { agentId: 'a1', lacks: [`not allowed: it is not known to share the directory ${cwd}`] },
    ],
  });
});

test('a task is not called too large for an agent that only lacks its directory', () => {
  agent('head', '1:2:3');
  cluster.agent('gpu1', master, { gpus: 2 });
  cluster.run(4_000);
  const plan = (gpus: number) => cluster.ask('task.plan', { ...request, resources: { gpus } });
  expect(plan(1).summary).toContain('any allowed agent has: its directory');
  expect(plan(3).summary).toContain('any agent has');
});

test('one agent is probed on behalf of all that recently had the directory', () => {
  const all = ['a1', 'a2', 'a3'].map((id) => agent(id, '1:2:3'));
  cluster.run(4_000);
  let looks = 0;
  cluster.world.ports('spy').transport.subscribe('mz.agent.to.*', ({ payload }) => {
    if ((unpack(payload) as { type: string }).type === 'probeDirectory') looks += 1;
  });
  cluster.submit(request);
  expect(looks).toBe(3);
  const other = `.mesozoo-${'1'.repeat(32)}`;
  for (const each of all) each.directories.set(`${cwd}/${other}`, '1:2:4');
  const id = cluster.submit({ ...request, cwdMarker: other, resources: { cpus: 9 } });
  expect(looks).toBe(4);
  expect(cluster.ask('task.explain', { taskId: id })).toMatchObject({
    directory: { agents: ['a1', 'a2', 'a3'] },
  });
});

test('a directory without a marker file is identified by its fingerprint', () => {
  agent('a1', '1:2:4');
  agent('a2', '1:2:3', false);
  cluster.run(100);
  const id = cluster.submit({ ...request, cwdMarker: '1:2:3' });
  cluster.run(500);
  expect(cluster.get(id).attempt?.agentId).toBe('a2');
});

test('an agent that does not answer does not block the submission', () => {
  agent('a1', '1:2:3');
  const mute = agent('a2', '1:2:3');
  cluster.run(500);
  mute.silent = true;
  const beganMs = cluster.world.clock.monotonicMs();
  const id = cluster.submit(request);
  expect(cluster.world.clock.monotonicMs() - beganMs).toBeLessThan(700);
  cluster.run(500);
  expect(cluster.get(id).attempt?.agentId).toBe('a1');
});

test('a gang waits for an agent that answers late, or that lacks the directory now', () => {
  agent('a1', '1:2:3');
  const slow = agent('a2', '1:2:3');
  cluster.run(4_000);
  const gang = { ...request, gang: { ranks: 2 } };
  slow.silent = true;
  const plan = cluster.ask('task.plan', gang);
  expect(plan).not.toHaveProperty('never');
  expect(plan.summary).toMatch(/^it would wait for an agent that has not yet confirmed/);
  const id = cluster.submit(gang);
  slow.silent = false;
  cluster.run(6_000);
  expect(cluster.get(id).state).toBe('TASK_STAGING');

  slow.directories.clear();
  const unshared = { ...gang, cwdMarker: '1:2:3' };
  expect(cluster.ask('task.plan', unshared)).not.toHaveProperty('never');
  expect(cluster.ask('task.submit', unshared).state).toBe('TASK_QUEUED');
});

test('a gang is retried although an agent had not answered the probe of its first submission', () => {
  agent('a1', '1:2:3');
  const slow = agent('a2', '1:2:3');
  cluster.run(4_000);
  slow.silent = true;
  const taskId = cluster.submit({ ...request, gang: { ranks: 2 } });
  cluster.ask('task.kill', { taskId });
  const retried = cluster.ask('task.retry', { taskId });
  expect(retried).not.toHaveProperty('error');
  slow.silent = false;
  cluster.run(6_000);
  expect(cluster.get(retried.taskId as string).state).toBe('TASK_STAGING');
});

test('a pending task goes to an agent that registers later, also after a failover', () => {
  const first = agent('a1', '1:2:3');
  cluster.run(100);
  const id = cluster.submit({ ...request, resources: { cpus: 8 } });
  agent('a2', '9:9:9', false);
  cluster.run(20_000);
  expect(cluster.ask('task.explain', { taskId: id })).toMatchObject({
    directory: { path: cwd, agents: ['a1'] },
  });
  const next = cluster.failOver(master);
  master = next;
  // The marker file is long gone, and the directory has changed.
  first.directories.clear();
  first.directories.set(cwd, '1:5:5');
  const late = cluster.agent('a3', next, { cpus: 8 });
  cluster.run(10_000);
  expect(cluster.get(id).state).toBe('TASK_QUEUED');
  expect(cluster.ask('task.explain', { taskId: id })).toMatchObject({
    ruledOut: expect.arrayContaining([
      {
        reason: `not allowed: it is not known to share the directory ${cwd}`,
        agents: 2,
        requirement: 'directory',
      },
    ]),
  });
  late.directories.set(cwd, '1:5:5');
  cluster.run(10_000);
  expect(cluster.get(id).attempt?.agentId).toBe('a3');
  expect(cluster.crashes).toEqual([]);
});

test('a task gains an agent although the one that proved its directory is away by then', () => {
  const [first, second] = [agent('a1', '1:2:3'), agent('a2', '1:2:3', false)];
  cluster.run(4_000);
  cluster.submit({ ...request, exclusive: true });
  second.silent = true;
  const { taskId, keepsMarker } = cluster.ask('task.submit', request);
  expect(keepsMarker).toBeUndefined();
  for (const each of [first, second]) each.directories.set(cwd, '1:5:5');
  cluster.run(10_000);
  first.silent = true;
  cluster.run(20_000);
  second.silent = false;
  cluster.run(15_000);
  expect(cluster.get(taskId as string).attempt?.agentId).toBe('a2');
});

test('a held task stays held when another agent with the directory is found', () => {
  agent('a1', '1:2:3');
  cluster.run(100);
  const id = cluster.submit({ ...request, resources: { cpus: 8 } });
  cluster.ask('task.hold', { taskId: id });
  cluster.agent('a2', master, { cpus: 8 }).directories.set(cwd, '1:2:3');
  cluster.run(10_000);
  expect(cluster.get(id).state).toBe('TASK_BLOCKED');
  cluster.ask('task.release', { taskId: id });
  cluster.run(10_000);
  expect(cluster.get(id).attempt?.agentId).toBe('a2');
});

test('an array has its directory and environment once for all elements', () => {
  const runner = agent('a1', '1:2:3');
  agent('a2');
  cluster.run(100);
  const array = { indices: '1-4' };
  cluster.submit({ ...request, array, sealedEnv: { TOKEN: 'hunter2' } });
  cluster.run(1_000);
  const launched = [...runner.attempts.values()].map(({ message }) => message.info.command!);
  expect(launched.map(({ working_directory }) => working_directory)).toEqual(Array(4).fill(cwd));
  const sealed = launched[0]!.sealed!;
  expect(new Seal('system:secret').unseal(sealed)?.variables).toEqual({ TOKEN: 'hunter2' });
  const tasks = [...cluster.coord.nodes].filter(([path]) => path.startsWith(treePaths.tasks));
  const having = tasks.filter(([, { data }]) => new TextDecoder().decode(data).includes(sealed));
  expect(having).toHaveLength(1);
  expect(cluster.crashes).toEqual([]);
});

test('the payload is not readable anywhere, and does not affect the idempotency key', () => {
  const runner = agent('a1', '1:2:3');
  cluster.run(100);
  const brings = (TOKEN: string, more = {}) => ({
    command: 'true',
    name: 'n',
    idempotencyKey: 'k',
    umask: '022',
    ...more,
    sealedEnv: { TOKEN, 'a.b': '1' },
    files: [{ path: 'run.sh', data: 'echo hunter3' }],
  });
  const id = cluster.submit(brings('hunter2'));
  cluster.run(500);
  expect(cluster.submit(brings('another', { umask: '002' }))).toBe(id);
  const files = [{ path: 'run.sh', data: 'echo other' }];
  expect(cluster.refusal('task.submit', { ...brings('hunter2'), files }).code).toBe(
    'IDEMPOTENCY_CONFLICT',
  );
  const view = cluster.get(id);
  expect(view.payload).toEqual({
    variables: ['TOKEN', 'a.b'],
    files: [{ path: 'run.sh', bytes: 12, sha256: expect.stringMatching(/^[0-9a-f]{64}$/) }],
  });
  const tree = [...cluster.coord.nodes]
    .filter(([path]) => path.startsWith(treePaths.root))
    .map(([, { data }]) => new TextDecoder().decode(data));
  const launched = [...runner.attempts.values()].map(({ message }) => message);
  expect(launched).toHaveLength(1);
  for (const text of [...tree, JSON.stringify([launched, view, cluster.events])])
    expect(text).not.toMatch(/hunter/);
});

test('the directory of a held task is proved when an agent comes, also by a new leader', () => {
  cluster.run(4_000);
  const taskId = cluster.submit({ ...request, held: true });
  master = cluster.failOver(master);
  const late = agent('a1', '1:2:3');
  cluster.run(12_000);
  late.directories.delete(`${cwd}/${cwdMarker}`);
  cluster.failOver(master);
  cluster.ask('task.release', { taskId });
  cluster.run(12_000);
  expect(cluster.get(taskId).attempt?.agentId).toBe('a1');
});

test('a task whose marker file was deleted too early says how to restore it', () => {
  cluster.run(4_000);
  const taskId = cluster.submit(request);
  const late = agent('a1', '1:2:3', false);
  cluster.run(12_000);
  expect(cluster.ask('task.explain', { taskId }).summary).toContain(`"touch ${cwdMarker}"`);
  late.directories.set(`${cwd}/${cwdMarker}`, '1:2:3');
  cluster.run(12_000);
  expect(cluster.get(taskId).attempt?.agentId).toBe('a1');
});
