/** Sources on real masters with a fake quorum: replication, access, admission and expiry. */
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Operation } from '#actors/framework/sdk/scheduler.ts';
import { compressBatch } from '#actors/shared/source-batches.ts';
import { EndToEndCluster } from '#actors/testing/end-to-end-cluster.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { LaunchSource } from '#protocol/sources/fields.ts';
import { decodeHashes, encodeHashes } from '#protocol/sources/objects.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';
import { MemoryPackFiles, MemorySourceStore } from './store/memory-store.ts';
import {
  createNoise,
  createTestSource,
  fetchSource,
  type TestSource,
  uploadSource,
} from './testing/test-source.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const files = { 'main.js': 'one', 'lib/a.js': 'a', 'lib/data': createNoise('data', 900_000) };
const source = createTestSource(files);
const { id } = source;

let cluster: SmallCluster;
let leader: RunningMaster;
let disks: Record<string, MemoryPackFiles>;
let launched: NonNullable<TaskInfo['command']>[];
let reads = 0;

/** The letter in a master's name selects its disk. */
function master(name: string, options: Parameters<SmallCluster['master']>[1] = {}): RunningMaster {
  disks[name[0]!] ??= new MemoryPackFiles();
  const ports = cluster.world.ports(`${name}-store`);
  const sourceStore = new MemorySourceStore(ports, 'system:secret', disks[name[0]!]);
  const started = cluster.master(name, { sourceStore, ...options });
  cluster.run(500);
  return started;
}

function stop(running: RunningMaster): void {
  running.kill();
  cluster.expireSessions(running);
}

function replaceLeader(next: () => RunningMaster): void {
  stop(leader);
  leader = next();
  cluster.lead(leader);
  cluster.follow(leader);
  cluster.run(1_000);
}

/** Throws the error of the reply. */
function call(name: string, request: object): Record<string, unknown> {
  const reply = cluster.ask(name, request, 'msgpack');
  if (reply.error !== undefined) throw MesozooError.fromBody(reply.error as ErrorBody);
  return reply;
}

/** `prefix` is empty, or such as `as.ada.`. Returns the number of objects that were sent. */
function upload(sent: TestSource, prefix = ''): number {
  return uploadSource(
    sent,
    () => call(`${prefix}source.commit`, { id: sent.id }).missing as Uint8Array | undefined,
    (batch) => call(`${prefix}source.put`, { batch, compression: 'zstd' }),
  );
}

function read({ id, owner, grant }: LaunchSource, hashes: readonly string[], host = 'far') {
  const { transport } = cluster.world.ports('reader');
  const reply = `_MZ_INBOX.host.${host}.${++reads}`;
  let answer: { batch?: Uint8Array; error?: ErrorBody } | undefined;
  transport.subscribe(reply, ({ payload }) => {
    answer = decode(payload).value;
  });
  const request = encode({ id, owner, grant, hashes: encodeHashes(hashes) }, 'msgpack');
  transport.publish('mz.agent.request.source', request, { reply });
  cluster.world.runUntil(() => answer !== undefined);
  return answer!;
}

function launch(request: object = { source: id }): LaunchSource {
  cluster.submit({ name: 'n', ...request });
  cluster.run(200);
  return launched.at(-1)!.source!;
}

const fetch = (given: LaunchSource) => fetchSource(given.id, (some) => read(given, some).batch!);
const createSmall = (text: string) => call('source.create', { files: { f: text } }).id as string;
const countPacks = (disk: string) => disks[disk]!.contents.size;
const listStored = () =>
  [...cluster.coord.nodes.keys()]
    .filter((path) => path.startsWith(`${treePaths.sources}/`))
    .map((path) => path.slice(treePaths.sources.length + 1, -'-local'.length))
    .sort();

function setLimits(changed: Partial<Record<keyof typeof limits, number>>): void {
  const before = { ...limits };
  Object.assign(limits, changed);
  onTestFinished(() => void Object.assign(limits, before));
  replaceLeader(() => master('a-limited'));
}

beforeEach(() => {
  [cluster, disks, launched] = [new SmallCluster(), {}, []];
  leader = master('a');
  cluster.lead(leader);
  const agent = cluster.agent('far-M00000001-S0', leader);
  agent.onLaunch = ({ attemptId, info }) => {
    launched.push(info.command!);
    agent.run(attemptId);
    if (info.command!.value !== 'serve')
      agent.status(attemptId, 'TASK_FAILED', { exitCode: 1, reason: 'REASON_COMMAND_EXITED' });
  };
  cluster.run(100);
});
afterEach(() => expect(cluster.crashes).toEqual([]));

test('a launch names the source, and its grant reads all files', () => {
  upload(source);
  const given = launch({ source: id, cwd: 'lib', install: 'npm ci' });
  expect(given).toMatchObject({ id, directory: 'lib', install: { command: 'npm ci' } });
  expect(launched[0]!.working_directory).toBeUndefined();
  expect(launched[0]!.environment!.variables).toContainEqual({ name: 'MESOZOO_SOURCE', value: id });
  expect(fetch(given)).toEqual(files);
});

test('an edit sends only its chunk and the directories above it', () => {
  expect(upload(source)).toBe(source.objects.size);
  expect(upload(source)).toBe(0);
  expect(upload(createTestSource({ ...files, 'lib/a.js': 'b' }))).toBe(3);
});

test('a put names what its directories lack, and a repetition stores nothing more', () => {
  const request = { batch: compressBatch([source.objects.get(id)!]), compression: 'zstd' };
  const [first, second] = [call('source.put', request), call('source.put', request)];
  expect(decodeHashes(first.missing as Uint8Array)).toHaveLength(2);
  expect([second, countPacks('a')]).toEqual([first, 1]);
});

test('JSON serves as well, in base64 or as plain text', () => {
  const small = createTestSource({ 'a/b.txt': 'text' });
  const hashes = Buffer.from(small.id, 'hex').toString('base64');
  expect(cluster.ask('source.missing', { hashes })).toEqual({ missing: hashes });
  const batch = Buffer.from(compressBatch([...small.objects.values()])).toString('base64');
  expect(cluster.ask('source.put', { batch, compression: 'zstd' })).toEqual({ missing: '' });
  const committed = { id: small.id, files: 1, bytes: 4 };
  expect(cluster.ask('source.commit', { id: small.id })).toEqual(committed);
  expect(cluster.ask('source.create', { files: { 'a/b.txt': 'text' } })).toEqual(committed);
  expect(cluster.refusal('source.create', { files: { '../x': '' } }).code).toBe('BAD_REQUEST');
});

test('a source that is stored but not committed admits nothing, except a dry run', () => {
  const small = createTestSource({ f: '' });
  call('source.put', { batch: compressBatch([...small.objects.values()]), compression: 'zstd' });
  const task = { name: 'n', command: 'x', source: small.id };
  const refused = [
    cluster.refusal('task.submit', task),
    cluster.refusal('cron.add', { schedule: '@yearly', task }),
    cluster.refusal('service.apply', task),
    cluster.refusal('service.applyAll', { services: [task] }),
  ];
  expect(refused.map(({ code }) => code)).toEqual(Array(4).fill('NO_SOURCE'));
  for (const name of ['task.plan', 'service.plan']) call(name, task);
  expect(call('service.list', {}).services).toEqual([]);
});

test("another user learns nothing of a source, and cannot use it or a task's", () => {
  call('user.add', { name: 'eve' });
  const hashes = encodeHashes([...source.objects.keys()]);
  const probe = () => [
    cluster.ask('as.eve.source.missing', { hashes }, 'msgpack'),
    cluster.ask('as.eve.source.commit', { id }),
    cluster.ask('as.eve.task.submit', { name: 'n', command: 'x', source: id }),
  ];
  const before = probe();
  upload(source);
  expect(probe()).toEqual(before);
  expect(before[2]).toMatchObject({ error: { code: 'NO_SOURCE' } });
  const task = cluster.submit({ name: 'n', source: id, held: true });
  const request = { name: 'n', command: 'x', sourceOf: { task } };
  expect(cluster.refusal('as.eve.task.submit', request).code).toBe('NO_SOURCE');
  expect(JSON.stringify(cluster.ask('as.eve.task.get', { taskId: task }))).not.toContain(id);
  expect(upload(source, 'as.eve.')).toBe(source.objects.size);
});

test('a grant serves one source to one host', () => {
  upload(source);
  const other = createSmall('private');
  const given = launch();
  const refused = [
    read(given, [id], 'near'),
    read(given, [other]),
    read({ ...given, id: other }, [other]),
    read({ ...given, owner: 'eve' }, [id]),
  ];
  expect(refused.map(({ error }) => error?.code)).toEqual(Array(4).fill('NOT_ALLOWED'));
});

test('a source survives a leader that dies right after the commit', () => {
  const next = master('b');
  upload(source);
  replaceLeader(() => next);
  expect(fetch(launch())).toEqual(files);
});

test('a standby that has missed every upload fetches the source before the commit is answered', () => {
  const next = master('b');
  cluster.world.intercept = ({ subject, payload }) =>
    subject.startsWith('mz.replicas.') && decode(payload).value.type === 'push'
      ? 'lose'
      : 'deliver';
  upload(source);
  replaceLeader(() => next);
  expect(fetch(launch())).toEqual(files);
});

test('an upload continues at the next leader, without the objects that were passed on', () => {
  const next = master('b');
  call('source.put', { batch: compressBatch([source.objects.get(id)!]), compression: 'zstd' });
  cluster.run(10);
  replaceLeader(() => next);
  expect(upload(source)).toBe(source.objects.size - 1);
});

test('a master that has lost its disk fetches all sources again', () => {
  const standby = master('b');
  upload(source);
  stop(standby);
  delete disks.b;
  const next = master('b2');
  replaceLeader(() => next);
  expect(fetch(launch())).toEqual(files);
});

test('a silent master delays a commit only briefly, and gets the source later', () => {
  const cutOff = master('b');
  cutOff.transport.setConnected(false);
  const pending = cluster.send('source.create', encode({ files: { f: 'x' } }, 'json'));
  cluster.run(1_500);
  expect(pending.answer).toBeUndefined();
  cluster.run(1_000);
  expect([pending.answer?.files, countPacks('b')]).toEqual([1, 0]);
  cutOff.transport.setConnected(true);
  cluster.run(MINUTE_MS);
  expect(countPacks('b')).toBeGreaterThan(0);
});

test('a leader without a source has agents wait, reports it, and serves it once a master returns', () => {
  upload(source);
  const given = launch({ source: id, command: 'serve' });
  replaceLeader(() => master('b'));
  expect(read(given, [id]).error?.code).toBe('UNAVAILABLE');
  cluster.run(MINUTE_MS);
  expect(read(given, [id]).error?.code).toBe('NO_SOURCE');
  const listProblems = () => JSON.stringify(call('cluster.state', {}).problems);
  expect(listProblems()).toContain('SOURCE_MISSING');
  master('a2');
  expect(fetch(given)).toEqual(files);
  cluster.run(10_000);
  expect(listProblems()).not.toContain('SOURCE_MISSING');
});

test('a damaged pack is replaced from another master', () => {
  master('b');
  upload(source);
  const { contents } = disks.a!;
  const [name, pack] = [...contents].at(-1)!;
  contents.set(name, Uint8Array.from(pack).with(-1, pack.at(-1)! ^ 1));
  expect(fetch(launch())).toEqual(files);
});

test('a commit fails if a standby finds the only copy damaged, and the upload repairs it', () => {
  upload(source);
  [...disks.a!.contents.values()].at(-1)!.subarray(-8).fill(0);
  // The standby's own fetch goes unanswered, and is still waiting at the commit.
  cluster.world.intercept = ({ subject }) =>
    subject.startsWith('mz.replicas.') ? 'lose' : 'deliver';
  const next = master('b');
  cluster.world.intercept = () => 'deliver';
  expect(upload(source)).toBeGreaterThan(0);
  replaceLeader(() => next);
  expect(fetch(launch())).toEqual(files);
});

test('a full disk refuses an upload at the leader, and on a standby only costs its copy', () => {
  const fill = (disk: string) => {
    disks[disk]!.write = () => {
      throw new MesozooError('DISK_FULL');
    };
  };
  master('b');
  fill('b');
  upload(source);
  fill('a');
  expect(cluster.refusal('source.create', { files: { f: 'x' } }).code).toBe('DISK_FULL');
  expect(listStored()).toEqual([id]);
  expect(fetch(launch())).toEqual(files);
});

test('a source stays for a live task, a schedule and an earlier version, and otherwise expires', () => {
  const options = { historyLimits: { timeMs: HOUR_MS }, retention: { timeMs: 1 } };
  replaceLeader(() => master('a2', options));
  const [held, scheduled, earlier, current, ended] = ['1', '2', '3', '4', '5'].map(createSmall);
  upload(source);
  cluster.submit({ name: 'n', source: held, held: true });
  cluster.submit({ name: 'n', source: ended });
  call('cron.add', { schedule: '@yearly', task: { name: 'n', command: 'x', source: scheduled } });
  for (const version of [earlier, current])
    call('service.apply', { name: 'web', command: 'serve', count: 0, source: version });
  cluster.run(10_000);
  replaceLeader(() => {
    cluster.world.clock.wallOffsetMs += 4 * HOUR_MS;
    return master('a3', options);
  });
  cluster.run(12 * MINUTE_MS);
  expect(listStored()).toEqual([held, scheduled, earlier, current].sort());
  expect(countPacks('a')).toBe(1);
  expect(fetch(launch({ source: earlier }))).toEqual({ f: '3' });
});

test('a full share gives up the sources that only a retry could need, on all masters', () => {
  const [kept, dropped, added] = ['1', '2', '3'].map((seed) =>
    createTestSource({ f: createNoise(seed, 500_000) }),
  );
  for (const one of [kept!, dropped!]) upload(one);
  cluster.submit({ name: 'n', source: kept!.id, held: true });
  const standby = master('b');
  stop(standby);
  setLimits({ storedSourceBytes: 1_000_000 });
  master('b2');
  expect(() => upload(added!)).toThrow(/of at most 1000000 bytes of sources are in use/);
  cluster.run(11 * MINUTE_MS);
  upload(added!);
  expect(listStored()).toEqual([kept!.id, added!.id].sort());
  for (const disk of Object.values(disks))
    expect(disk.list().reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(800_000);
});

test("one user's sources are limited to a share", () => {
  setLimits({ sources: 4 });
  call('user.add', { name: 'ada' });
  const create = (f: string) => cluster.refusal('as.ada.source.create', { files: { f } })?.code;
  expect(['1', '2', '3', '1'].map(create)).toEqual([
    undefined,
    undefined,
    'QUOTA_EXCEEDED',
    undefined,
  ]);
  createSmall('of another user');
});

test("a service's commands, and tasks that ask for it, get its source", () => {
  const [first, second] = ['1', '2'].map(createSmall);
  const service = { name: 'web', command: 'serve', install: 'npm ci', count: 0 };
  call('service.apply', { ...service, source: first });
  cluster.run(1_000);
  const expected = { id: first, install: { command: 'npm ci' } };
  const { number } = call('service.run', { name: 'web', argv: ['true'] });
  cluster.run(200);
  expect(launched.at(-1)!.source).toMatchObject(expected);
  const request = { name: 'n', sourceOf: { service: 'web' }, idempotencyKey: 'once' };
  expect(launch(request)).toMatchObject(expected);

  const plan = call('service.plan', { ...service, source: second });
  expect(plan.changes).toMatchObject([{ field: 'source' }]);
  call('service.apply', { ...service, source: second });
  cluster.run(1_000);
  cluster.submit(request);
  cluster.run(200);
  expect(launched).toHaveLength(2);
  expect(launch({ sourceOf: { service: 'web' } }).id).toBe(second);
  expect(launch({ sourceOf: { task: String(number) } })).toMatchObject(expected);
});

test('a retry keeps its source, or takes repaired code in place of a shared directory', () => {
  const [first, second] = ['1', '2'].map(createSmall);
  const withSource = cluster.submit({ name: 'a', source: first, install: 'make', cwd: 'lib' });
  cluster.submit({ name: 'b', cwd: '/shared' });
  cluster.run(200);
  const retry = (name: string, request: object) => {
    call(name, request);
    cluster.run(200);
    return launched.at(-1)!;
  };
  expect(retry('task.retry', { taskId: withSource }).source?.id).toBe(first);
  expect(retry('task.retry', { taskId: withSource, source: second }).source).toMatchObject({
    id: second,
    directory: 'lib',
    install: { command: 'make' },
  });
  const moved = retry('task.bulk', { do: 'retry', name: 'b', source: second });
  expect([moved.source?.id, moved.source?.directory, moved.working_directory]).toEqual([
    second,
    undefined,
    undefined,
  ]);
  expect(cluster.refusal('task.retry', { taskId: withSource, source: id }).code).toBe('NO_SOURCE');
});

test("a role's manager cannot retry another user's task with other code", () => {
  for (const name of ['ada', 'mia']) call('user.add', { name });
  call('user.grant', { to: 'mia', right: 'manage', role: 'default' });
  upload(source, 'as.ada.');
  const { taskId } = call('as.ada.task.submit', { name: 'n', command: 'x', source: id });
  cluster.run(200);
  expect(cluster.refusal('as.mia.task.retry', { taskId, install: 'x' }).code).toBe('NOT_ALLOWED');
  call('as.mia.task.retry', { taskId });
});

test.each([
  [{ install: 'npm ci' }, 'install: requires source'],
  [{ cwd: 'lib' }, 'a relative one requires source'],
  [{ source: id, cwd: '/srv' }, 'give a relative path'],
  [{ source: id, cwd: 'a/../..' }, 'without ".."'],
  [{ source: id, cwd: 'a', cwdMarker: `.mesozoo-${'a'.repeat(32)}` }, 'no shared directory'],
  [{ source: id, sourceOf: { service: 'web' } }, 'not both'],
])('the request %j is refused', (fields, message) => {
  const error = cluster.refusal('task.submit', { name: 'n', command: 'x', ...fields });
  expect(error).toMatchObject({ code: 'BAD_REQUEST', message: expect.stringContaining(message) });
});

test('nothing uses sources before the upgrade is finalized', () => {
  const old = new SmallCluster('1.5');
  old.lead(old.master('a'));
  const task = { name: 'n', command: 'x', source: id };
  const refused = [
    old.refusal('source.create', { files: {} }),
    old.refusal('task.submit', task),
    old.refusal('service.plan', task),
  ];
  expect(refused.map(({ code }) => code)).toEqual(Array(3).fill('NOT_FINALIZED'));
});

test('a framework may not name a source', () => {
  const way = new EndToEndCluster();
  const { agent_id, resources } = way.framework.offers[0]!;
  const command = { value: 'env', source: { id, owner: 'ada' } };
  const task = { name: 'n', task_id: { value: 'n' }, agent_id, resources, command };
  way.accept([{ type: 'LAUNCH', launch: { task_infos: [task] } } as Operation]);
  way.run(500);
  expect(way.framework.updates).toMatchObject([
    { state: 'TASK_ERROR', message: expect.stringContaining('only submitted tasks') },
  ]);
});
