/** A master recovers from a tree in which one znode is damaged, schedules, and answers queries. */
import { expect, test } from 'vitest';
import { parseJson } from '../../actors/client/recipes/services.ts';
import { web } from '../../actors/framework/services/testing/service-cluster.ts';
import { MemoryHistory } from '../../actors/framework/tasks/history/memory-store.ts';
import { TestFramework } from '../../actors/framework/testing/test-framework.ts';
import { SmallCluster } from '../../actors/master/testing/small-cluster.ts';
import { InvariantError } from '../../protocol/core/errors.ts';
import { fuzz } from './fuzzer.ts';

const REQUESTS: readonly (readonly [endpoint: string, request: object])[] = [
  ['user.add', { name: 'ada' }],
  ['user.grant', { to: 'ada', right: 'operate' }],
  ['role.set', { role: 'small', maximum: 'mem=2500' }],
  ['volume.create', { name: 'v', sizeMiB: 10 }],
  ['config.set', { key: 'k', value: 'v' }],
  ['service.apply', { ...web, count: 1 }],
  ['cron.add', { schedule: '* * * * *', task: { name: 'n', command: 'true' } }],
  ['task.submit', { name: 'archived', command: 'true' }],
  ['task.submit', { name: 'ended', command: 'true' }],
  ['task.submit', { name: 'running', command: 'sleep', env: { A: 'b' } }],
  ['task.submit', { name: 'array', command: 'sleep', array: { indices: '1-2', atOnce: 1 } }],
  ['cluster.drain', { agentId: 'a2' }],
];
const QUERIES = `task.list task.usage cron.list service.list config.list volume.list role.list
  user.list user.audit cluster.state cluster.frameworks cluster.overview`.split(/\s+/);

function startMaster(cluster: SmallCluster) {
  const history = new MemoryHistory((run) => cluster.world.clock.after(0, run));
  const master = cluster.master('m1', { history, retention: { timeMs: 60_000 } });
  cluster.world.runUntil(
    () => cluster.crashes.length > 0 || master.actor.state().endsWith('serving'),
  );
  if (cluster.crashes.length > 0) throw cluster.crashes[0];
  const agent = cluster.agent('a1', master);
  agent.onLaunch = ({ attemptId, info }) => {
    agent.run(attemptId);
    if (info.command?.value === 'true') agent.finish(attemptId);
  };
  return master;
}

/** Returns the data of the persistent znodes by path, parents first. */
function buildTree(): Map<string, Uint8Array> {
  const cluster = new SmallCluster();
  cluster.agent('a2', startMaster(cluster), { cpus: 0, disk: 0 });
  cluster.run(4000);
  for (const [endpoint, request] of REQUESTS) {
    expect(cluster.refusal(endpoint, request)).toBeUndefined();
    cluster.run('name' in request && request.name === 'archived' ? 130_000 : 100);
  }
  new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, roles: ['db'] });
  cluster.run(100);
  const persistent = [...cluster.coord.nodes].filter(([path]) => path.startsWith('/mesozoo/'));
  return new Map(persistent.map(([path, { data }]) => [path, data]));
}

function recover(znodes: ReadonlyMap<string, Uint8Array>): void {
  const cluster = new SmallCluster();
  for (const [path, data] of znodes)
    if (!cluster.coord.nodes.has(path)) cluster.coord.write('create', { path, data });
  // Long enough for the schedule to be due, and for the ended task to be archived.
  cluster.run(200_000);
  startMaster(cluster);
  cluster.run(4000);
  const replies = QUERIES.map((endpoint) => cluster.send(endpoint, Buffer.alloc(0)));
  cluster.run(1000);
  if (cluster.crashes.length > 0) throw cluster.crashes[0];
  expect(QUERIES.filter((_, at) => replies[at]!.answer === undefined)).toEqual([]);
}

const tree = buildTree();
const records = [...tree].filter(([, data]) => data.length > '{}'.length);

test('no record is JSON', () =>
  recover(new Map([...tree].map(([path, data]) => [path, data.subarray(1)]))));

test('the main fields of the records are null', () => {
  const damage = (data: Uint8Array) =>
    Buffer.from(
      String(Buffer.from(data)).replace(/"(info|request|resources|lastRun)":/g, '"$1":null,"was":'),
    );
  recover(new Map([...tree].map(([path, data]) => [path, damage(data)])));
});

fuzz({
  'one record is mutated': {
    samples: records.map(([, data]) => data),
    parse(bytes, index) {
      const [path, original] = records[index]!;
      // A recovery takes too long to repeat it for each syntax error.
      if (parseJson(bytes) !== undefined && !bytes.equals(original))
        recover(new Map(tree).set(path, bytes));
    },
    // A value of the right type can still be impossible, which stops the master.
    errors: [InvariantError, 'BAD_REQUEST'],
    runs: 15,
  },
});
