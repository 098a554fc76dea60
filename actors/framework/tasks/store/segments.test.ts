import { zstdDecompressSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { Seal } from '#actors/shared/auth/seal.ts';
import { encode } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { CallCluster } from '../calls/testing/call-cluster.ts';

function listSegments({ coord }: CallCluster): string[] {
  return [...coord.nodes.keys()].filter((path) => path.startsWith(`${treePaths.calls}/`)).sort();
}

function submitMany(cluster: CallCluster, count: number, call: object, input: unknown = 0) {
  const idempotencyKey = `mesozoo-auto/${cluster.world.clock.monotonicMs()}`;
  const calls = Array.from({ length: count }, () => ({ input }));
  const request = { call: { function: 'echo', ...call }, calls, idempotencyKey };
  const reply = cluster.ask('task.submitCalls', request);
  expect(reply.error).toBeUndefined();
  return (reply.calls as { taskId: string }[]).map(({ taskId }) => taskId);
}

test('the calls of one request share a segment, however large it is', () => {
  const cluster = new CallCluster();
  cluster.addWorker();
  submitMany(cluster, 300, { held: true }, 'x'.repeat(1000));
  expect(listSegments(cluster)).toHaveLength(1);
});

test('a call that finishes in its first attempt has only short rows', () => {
  const cluster = new CallCluster();
  cluster.addWorker({ concurrency: 1 });
  submitMany(cluster, 2, {});
  cluster.run(100);
  const seal = new Seal('system:secret');
  const lengths = listSegments(cluster)
    .map((path) => seal.unsealBytes(Buffer.from(cluster.coord.nodes.get(path)!.data))!)
    .flatMap((compressed) => zstdDecompressSync(compressed).toString().split('\n'))
    .filter((line) => line.startsWith('{"number":'))
    .map((line) => JSON.parse(line.split('\t')[0]!).state.length);
  // Queued, launched and finished. A long state is an object, and has no length.
  expect(new Set(lengths)).toEqual(new Set([2, 8, 15]));
});

test.each([[null], ['a\tb\nc\u2028"\\'], [{ '\t': ['é😀'] }]])(
  'the input %j is whole after a failover, and so is its result',
  (input) => {
    const cluster = new CallCluster();
    cluster.addWorker();
    const ids = [...submitMany(cluster, 1, {}, input), cluster.call({ input, held: true })];
    cluster.run(100);
    const before = ids.map((id) => cluster.get(id));
    cluster.changeLeader();
    expect(ids.map((id) => cluster.get(id))).toEqual(before);
    expect(before.map(({ request }) => request.input)).toEqual([input, input]);
    expect(before[0]!.attempt!.result).toEqual(input);
  },
);

test('many changes of a call that waits leave few segments, and every call whole', () => {
  const cluster = new CallCluster();
  cluster.addWorker();
  const [old, changed] = submitMany(cluster, 2, { held: true }, 'kept');
  // Each change repeats the labels in its row.
  const labels = Object.fromEntries([...'abcdefghijkl'].map((name) => [name, name.repeat(4000)]));
  for (let priority = 1; priority <= 500; priority++)
    cluster.ask('task.change', { taskId: changed, changes: { labels, priority } });
  expect(listSegments(cluster).length).toBeLessThan(350);
  expect(listSegments(cluster)).not.toContain(treePaths.callSegment(0));
  cluster.changeLeader();
  expect(cluster.get(changed!).request).toMatchObject({ input: 'kept', priority: 500 });
  cluster.ask('task.release', { taskId: old });
  cluster.run(100);
  expect(cluster.get(old!).attempt!.result).toBe('kept');
});

test.each([
  ['a damaged segment', Uint8Array.of(1, 2, 3)],
  ['the empty segment of a restore', new Uint8Array()],
])('%s holds the calls whose end it may have had', (_, data) => {
  const cluster = new CallCluster();
  const worker = cluster.addWorker({ concurrency: 1 });
  const finished = cluster.call({ dependsOn: [] });
  cluster.call({ dependsOn: [finished, worker.taskId] });
  worker.run = () => undefined;
  const ids = [cluster.call(), cluster.call()];
  cluster.run(500);
  const serial = Number(listSegments(cluster).at(-1)!.split('/').at(-1)) + 1;
  cluster.coord.write('create', { path: treePaths.callSegment(serial), data });
  cluster.changeLeader();
  cluster.changeLeader();
  expect(ids.map((taskId) => cluster.get(taskId).holdCause)).toEqual(['restore', 'restore']);
  expect(cluster.get(finished).state).toBe('TASK_FINISHED');
  expect([...worker.aborted]).toEqual([2]);
  worker.run = () => ({});
  const later = cluster.call();
  cluster.ask('task.release', { taskId: ids[1] });
  cluster.changeLeader();
  expect(cluster.listCallStates([...ids, later])).toEqual(['BLOCKED', 'FINISHED', 'FINISHED']);
});

test.each([0, 1, 2])('published calls run once if the leader dies after %i commits', (cut) => {
  const cluster = new CallCluster({ limits: { multiOperationsMax: 8 } });
  const worker = cluster.addWorker({ concurrency: 1000 });
  const standby = cluster.master('m2');
  cluster.run(2000);
  const { refuse } = cluster.coord;
  let commits = 0;
  cluster.coord.refuse = (name, ...rest) => {
    if (name !== 'multi' || commits++ !== cut) return refuse!(name, ...rest);
    cluster.leader.kill();
    return 'SESSION_EXPIRED';
  };
  // Commands between the calls divide them into several segments and commits.
  for (let input = 0; input < 300; input++) {
    cluster.send('task.submit', encode({ function: 'echo', input }, 'json'));
    if (input % 60 === 0) cluster.publish('task.submit', { name: 'job', command: 'true' });
  }
  cluster.run(100);
  expect(commits).toBeGreaterThan(cut);
  cluster.expireSessions(cluster.leader);
  cluster.lead(standby);
  cluster.follow(standby);
  cluster.run(4000);
  const inputs = worker.started.map(({ input }) => Number(input));
  expect(inputs.sort((a, b) => a - b)).toEqual([...Array(300).keys()]);
  expect(cluster.ask('cluster.state', {}).tasks).toMatchObject({ TASK_BLOCKED: 0 });
});
