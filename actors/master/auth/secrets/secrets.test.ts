/**
 * Task secrets across master failures. tests/cluster/secrets.system.test.ts checks that their
 * values do not leak.
 */
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Operation } from '#actors/framework/sdk/scheduler.ts';
import { deriveHostSecret, Seal } from '#actors/shared/auth/seal.ts';
import { EndToEndCluster } from '#actors/testing/end-to-end-cluster.ts';
import { FakeStorage } from '#actors/testing/fake-storage.ts';
import { encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { FakeAgent } from '../../testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from '../../testing/small-cluster.ts';

const HOUR_MS = 3_600_000;
const { secretSets } = limits;
const secrets = { TOKEN: 'correct horse' };
const agentsSeal = new Seal(deriveHostSecret('secret', 'far'));

let cluster: SmallCluster;
let leader: RunningMaster;
let agent: FakeAgent;
let disks: Record<string, FakeStorage>;
/** The secrets of each launch, in order. */
let ordered: NonNullable<TaskInfo['command']>[];

/** The letter in a master's name selects its disk. */
function master(name: string, options: Parameters<SmallCluster['master']>[1] = {}): RunningMaster {
  disks[name[0]!] ??= new FakeStorage(cluster.world.clock);
  const started = cluster.master(name, { storage: disks[name[0]!]!, ...options });
  cluster.run(500);
  return started;
}

function replaceLeader(next: () => RunningMaster): void {
  leader.kill();
  cluster.expireSessions(leader);
  leader = next();
  cluster.lead(leader);
  cluster.follow(leader);
  cluster.run(1_000);
}

const given = () => ordered.map(({ secrets }) => secrets && agentsSeal.unseal(secrets)?.variables);
const files = (disk: string) => disks[disk]!.list().length;

beforeEach(() => {
  [cluster, disks, ordered] = [new SmallCluster(), {}, []];
  leader = master('a');
  cluster.lead(leader);
  agent = cluster.agent('far-M00000001-S0', leader);
  agent.onLaunch = ({ attemptId, info }) => {
    ordered.push(info.command!);
    agent.run(attemptId);
    agent.status(attemptId, 'TASK_FAILED', { exitCode: 1, reason: 'REASON_COMMAND_EXITED' });
  };
  cluster.run(100);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

test('secrets survive a leader that dies right after its reply: for attempts, elements and retries', () => {
  const next = master('b');
  const request = { secrets, held: true, array: { indices: '1-2' }, retry: { attempts: 2 } };
  const taskId = cluster.submit({ name: 'n', ...request });
  replaceLeader(() => next);
  cluster.ask('task.release', { taskId });
  cluster.run(5_000);
  cluster.ask('task.retry', { taskId, elements: '2' });
  cluster.run(5_000);
  expect(given()).toEqual(Array(6).fill(secrets));
  expect(cluster.get(taskId).payload).toEqual({ variables: [], files: [], secrets: ['TOKEN'] });
});

test('a schedule keeps its secrets after all masters were down, also on a master that was added later', () => {
  const add = (more: object) =>
    cluster.ask('cron.add', { schedule: '* * * * *', task: { name: 'n', command: 'x', ...more } });
  add({ secrets });
  expect(add({ secrets }).error).toBeUndefined();
  expect(add({ secrets: { TOKEN: 'new' } }).error).toMatchObject({ code: 'SCHEDULE_EXISTS' });
  replaceLeader(() => master('a2'));
  cluster.run(60_000);
  const later = master('b');
  replaceLeader(() => later);
  cluster.run(60_000);
  expect(given()).toEqual([secrets, secrets]);
});

test('a task waits for the only master that has its secrets, then launches without them', () => {
  const [first, second] = ['1', '2'].map((TOKEN) =>
    cluster.submit({ name: 'n', secrets: { TOKEN }, held: true }),
  );
  replaceLeader(() => master('b'));
  cluster.ask('task.release', { taskId: first });
  cluster.run(50_000);
  expect(given()).toEqual([]);
  cluster.run(15_000);
  cluster.ask('task.release', { taskId: second });
  master('a2');
  cluster.run(5_000);
  expect(given()).toEqual([undefined, { TOKEN: '2' }]);
});

test('an unresponsive master delays a submission only briefly, and gets the secrets later', () => {
  const cutOff = master('b');
  cutOff.transport.setConnected(false);
  const pending = cluster.send('task.submit', encode({ name: 'n', command: 'x', secrets }, 'json'));
  cluster.run(1_000);
  expect(pending.answer).toBeUndefined();
  cluster.run(1_500);
  expect([pending.answer?.state, files('b')]).toEqual(['TASK_QUEUED', 0]);
  cutOff.transport.setConnected(true);
  cluster.run(100);
  expect(files('b')).toBe(1);
});

test('a full disk rejects the task', () => {
  disks.a!.replace = (_name, _content, saved) =>
    void cluster.world.clock.after(1, () => saved({ code: 'DISK_FULL', message: 'no space' }));
  for (const _ of [1, 2])
    expect(cluster.refusal('task.submit', { name: 'n', command: 'x', secrets }).code).toBe(
      'DISK_FULL',
    );
  expect(cluster.ask('task.list', {}).tasks).toEqual([]);
});

test('equal values are stored once per owner, as long as a task or schedule refers to them', () => {
  replaceLeader(() =>
    master('a2', { historyLimits: { timeMs: HOUR_MS }, retention: { timeMs: 1 } }),
  );
  cluster.ask('user.add', { name: 'ada' });
  const task = { name: 'n', command: 'x', secrets };
  for (const _ of [1, 2]) cluster.submit(task);
  cluster.ask('as.ada.task.submit', { ...task, held: true });
  cluster.ask('cron.add', { schedule: '@yearly', task: { ...task, secrets: { A: 'a' } } });
  expect(files('a')).toBe(3);
  cluster.run(10_000);
  replaceLeader(() => {
    cluster.world.clock.wallOffsetMs += 4 * HOUR_MS;
    return master('a3', { historyLimits: { timeMs: HOUR_MS } });
  });
  cluster.run(60_000);
  expect(files('a')).toBe(2);
});

test('a full store evicts the sets that no live task needs', () => {
  Object.assign(limits, { secretSets: 2 });
  onTestFinished(() => void Object.assign(limits, { secretSets }));
  replaceLeader(() => master('a2'));
  const submit = (TOKEN: string) =>
    cluster.ask('task.submit', { name: 'n', command: 'x', held: true, secrets: { TOKEN } });
  const [first] = [submit('1'), submit('2')];
  expect(submit('3').error).toMatchObject({ code: 'TOO_MANY_REQUESTS' });
  cluster.ask('task.kill', { taskId: first!.taskId });
  expect([submit('3').error, files('a')]).toEqual([undefined, 2]);
});

test("payload variables with a secret's value are treated as secrets, like explicit ones", () => {
  const sealedEnv = { TOKEN: 'old', HEADER: `Bearer ${secrets.TOKEN}`, KEY: 'k', LANG: 'C' };
  cluster.submit({ name: 'n', secrets, sealedEnv: { ...sealedEnv, MESOZOO_SECRETS: 'KEY,GONE' } });
  cluster.run(100);
  expect(given()).toEqual([{ ...secrets, HEADER: sealedEnv.HEADER, KEY: 'k' }]);
  const { variables } = agentsSeal.unseal(ordered[0]!.sealed!)!;
  expect(Object.keys(variables)).toEqual(['LANG', 'MESOZOO_SECRETS']);
});

test.each([
  [{ secrets: { TOKEN: 'hunter2\0' } }, 'BAD_REQUEST'],
  [{ secrets: 'hunter2' }, 'BAD_REQUEST'],
  [{ secrets: { TOKEN: 'hunter2' }, env: { TOKEN: 'x' } }, 'BAD_REQUEST'],
  [{ secrets: { TOKEN: 'hunter2'.padEnd(limits.secretsBytes) } }, 'PAYLOAD_TOO_LARGE'],
])('a rejection does not quote secret values (%#)', (request, code) => {
  const error = cluster.refusal('task.submit', { name: 'n', command: 'x', ...request });
  expect([error.code, error.message.includes('hunter2'), files('a')]).toEqual([code, false, 0]);
});

test.each(['secrets_id', 'secrets', 'sealed'])('a framework may not set %s', (field) => {
  const way = new EndToEndCluster();
  const { agent_id, resources } = way.framework.offers[0]!;
  const command = { value: 'env', [field]: '0'.repeat(32) };
  const task = { name: 'n', task_id: { value: 'n' }, agent_id, resources, command };
  way.accept([{ type: 'LAUNCH', launch: { task_infos: [task] } } as Operation]);
  way.run(500);
  expect(way.framework.updates).toMatchObject([
    { state: 'TASK_ERROR', message: expect.stringContaining('only submitted tasks') },
  ]);
});

test('an agent does not start a task whose secrets are lost', () => {
  const way = new EndToEndCluster();
  way.cluster.world.intercept = ({ subject }) =>
    subject === 'mz.secrets.all' ? 'lose' : 'deliver';
  const taskId = way.cluster.submit({ name: 'n', secrets, held: true });
  way.failOver();
  way.cluster.ask('task.release', { taskId });
  way.run(70_000);
  expect(way.processes.launches).toEqual([]);
  expect(way.cluster.get(taskId)).toMatchObject({
    state: 'TASK_FAILED',
    message: expect.stringContaining('no running master has its secrets'),
  });
});

test('a message in a newer protocol is ignored', () => {
  cluster.submit({ name: 'a', command: 'true', secrets });
  const listFiles = () => Object.values(disks).flatMap((disk) => disk.list());
  const ids = listFiles().map(({ name }) => name);
  const drop = (format: number) => {
    const message = { type: 'drop', ids, from: 'other', format };
    cluster.world.ports('other').transport.publish('mz.secrets.all', encode(message, 'msgpack'));
    cluster.run(100);
    return listFiles();
  };
  expect(drop(99)).not.toEqual([]);
  expect(drop(1)).toEqual([]);
});
