/** A master recovers from a tree in which one znode is damaged, schedules, and answers queries. */
import { expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import { discover, parseJson, Registration } from '../../actors/client/recipes/services.ts';
import { SharedConfig } from '../../actors/client/recipes/shared-config.ts';
import { recipeWorld } from '../../actors/client/recipes/testing/recipe-world.ts';
import { web } from '../../actors/framework/services/testing/service-cluster.ts';
import type { Definition, Progress } from '../../actors/framework/tasks/cron/store.ts';
import { MemoryHistory } from '../../actors/framework/tasks/history/memory-store.ts';
import type { TaskStateNode } from '../../actors/framework/tasks/model/task-codec.ts';
import { ArchivedTasks } from '../../actors/framework/tasks/store/archived-tasks.ts';
import { TestFramework } from '../../actors/framework/testing/test-framework.ts';
import type { FrameworkNode } from '../../actors/master/model/framework.ts';
import type { LaunchNode } from '../../actors/master/model/launch.ts';
import { SmallCluster } from '../../actors/master/testing/small-cluster.ts';
import { Seal } from '../../actors/shared/auth/seal.ts';
import type { Checked } from '../../protocol/core/checks.ts';
import { InvariantError } from '../../protocol/core/errors.ts';
import type { TaskId } from '../../protocol/core/ids.ts';
import type * as shapes from '../../protocol/znodes/stored-records.ts';
import { systemRandom } from '../../runtime/basics/random.ts';
import { fuzz } from './fuzzer.ts';

// A shape that is stricter than its record's type would make recovery skip valid records.
expectTypeOf<TaskStateNode>().toExtend<Checked<typeof shapes.storedTaskState>>();
expectTypeOf<Definition>().toExtend<Checked<typeof shapes.storedSchedule>>();
expectTypeOf<Progress>().toExtend<Checked<typeof shapes.storedProgress>>();
expectTypeOf<LaunchNode>().toExtend<Checked<typeof shapes.storedLaunch>>();
expectTypeOf<FrameworkNode>().toExtend<Checked<typeof shapes.storedFramework>>();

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

/** The history stores an ended task's state in the same form. */
const ended = records
  .map(([, data]) => data)
  .filter((data) => Buffer.from(data).includes('"task":{"order"'));
const instancePath = '/services/web/one';
const recipes = watchWithRecipes();

function watchWithRecipes() {
  const { cluster, open, write } = recipeWorld();
  const program = open('reader');
  const readers = new Set<string>();
  new Registration(program, 'web', { id: 'one' });
  discover(program.client, 'web', () => readers.add('discovery'));
  const onRead = () => readers.add('configuration');
  new SharedConfig(program, instancePath, z.object({ id: z.string() })).watch({
    changed: onRead,
    invalid: onRead,
  });
  cluster.run(1000);
  return { cluster, write, readers };
}

const seal = new Seal('s_1');

fuzz({
  'a service instance or a shared configuration': {
    samples: [{ id: 'one', hostname: 'h', ports: [80], address: 'h', port: 80, payload: {} }],
    parse(bytes) {
      recipes.write('set', { path: instancePath, data: String(bytes.subarray(0, 10_000)) });
      recipes.cluster.run(50);
      expect(recipes.readers).toEqual(new Set(['discovery', 'configuration']));
      recipes.readers.clear();
    },
    runs: 30,
  },
  'a record of the task history': {
    samples: ended,
    parse(bytes) {
      const history = { get: () => ({ body: String(bytes) }) };
      new ArchivedTasks(history as never, () => undefined).get('t1' as TaskId);
    },
    errors: ['NO_HISTORY'],
  },
  'a sealed payload or a file grant': {
    samples: [
      seal.seal({ variables: { A: 'b' }, files: [] }, systemRandom),
      seal.sign({ to: 'artifacts', submission: 's', agentId: 'a', untilMs: 1 }),
    ],
    parse: (bytes) => [seal.unseal(String(bytes)), seal.verify(String(bytes))],
  },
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
