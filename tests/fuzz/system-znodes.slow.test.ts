/** A master recovers from a tree in which one znode is damaged, schedules, and answers queries. */

import { expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import { discover, Registration } from '#actors/client/recipes/services.ts';
import { SharedConfig } from '#actors/client/recipes/shared-config.ts';
import { recipeWorld } from '#actors/client/recipes/testing/recipe-world.ts';
import type { Definition, Progress } from '#actors/framework/tasks/cron/store.ts';
import type { TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import { ArchivedTasks } from '#actors/framework/tasks/store/archived-tasks.ts';
import type { FrameworkNode } from '#actors/master/model/framework.ts';
import type { LaunchNode } from '#actors/master/model/launch.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import { createCipher } from '#actors/testing/cipher.ts';
import type { Checked } from '#protocol/core/checks.ts';
import { tryParseJson } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type * as shapes from '#protocol/znodes/stored-records.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { isLong } from '../long-form.ts';
import { listContradictions } from './contradictions.ts';
import { fuzz } from './fuzzer.ts';
import { exercise, getTaskId, records, recover, tree } from './system-tree.ts';

// A shape that is stricter than its record's type would make recovery skip valid records.
expectTypeOf<TaskStateNode>().toExtend<Checked<typeof shapes.storedTaskState>>();
expectTypeOf<Definition>().toExtend<Checked<typeof shapes.storedSchedule>>();
expectTypeOf<Progress>().toExtend<Checked<typeof shapes.storedProgress>>();
expectTypeOf<LaunchNode>().toExtend<Checked<typeof shapes.storedLaunch>>();
expectTypeOf<FrameworkNode>().toExtend<Checked<typeof shapes.storedFramework>>();

/** Records that depend on each other are not changed together, or one would hide the other. */
const getFamily = (path: string) => /service|cron|key-\w{16}|fw\b/.exec(path)?.[0] ?? path;

/** Each round changes one value in one record of every family. */
function listRounds() {
  const families = Map.groupBy(
    records.flatMap(([path, data]) => listContradictions(data).map((one) => ({ path, ...one }))),
    ({ path }) => getFamily(path),
  );
  const length = Math.max(...families.values().map((family) => family.length));
  return Array.from({ length }, (_, at) => [...families.values()].flatMap((all) => all[at] ?? []));
}

test('values that contradict each other stop nothing else', () => {
  for (const [at, round] of listRounds().entries()) {
    if (!isLong && at % 80 !== 0) continue;
    const changed = round.map(({ path, data }) => [path, data] as const);
    const changes = round.map(({ path, change }) => `${path}: ${change}`).join('\n');
    expect(() => exercise(new Map([...tree, ...changed])), changes).not.toThrow();
  }
});

const getPath = (pattern: string) => [...tree.keys()].find((path) => RegExp(pattern).test(path))!;
const taskPath = (name: string) => getPath(`/${getTaskId(name)}$`);
const launchPath = getPath('frameworks/fw/tasks/.');
const readText = (path: string) => Buffer.from(tree.get(path)!).toString();

function damage(path: string, from: string | RegExp, to: string): Map<string, Uint8Array> {
  const text = readText(path).replace(from, to);
  expect(text).not.toBe(readText(path));
  return new Map(tree).set(path, Buffer.from(text));
}

test('a valid tree causes no warning', () => expect(recover(tree).warnings()).toEqual([]));

test.each([
  [`${taskPath('held')}/state`, '"held":true', '"held":false', 'the task is held, but'],
  [`${taskPath('running')}/state`, '"attempt":', '"was":', 'it has no attempt of its own'],
  [launchPath, '"agentId":"a1"', '"agentId":"a2"', 'the launch names two agents'],
  [launchPath, /"value":"\w+","kill/, '"value":"killing","kill', 'killRequested is false'],
  [`${taskPath('gang')}/state`, '"ranks":[', '"was":[', 'more launches than ranks'],
  [`${taskPath('running')}/state`, '"cpus":1', '"cpus":1e15', 'attempt.resources'],
  [getPath('service-versions/.'), '"name":"web"', '"name":"other"', 'it names two services'],
  [getPath('roles/small'), '{', '[', 'JSON'],
])('%s is reported and kept, after %s became %s', (path, from, to, cause) => {
  const damaged = damage(path, from, to);
  const { cluster, warnings } = recover(damaged);
  const [warning] = warnings();
  expect(warning).toContain(`the record ${path.replace(/\/state$/, '')} is not valid`);
  expect(warning).toContain(cause);
  expect(warning).toContain('correct or delete it');
  expect(cluster.coord.nodes.get(path)!.data).toEqual(damaged.get(path));
});

test.each([
  ['running', '"phase":"running"', '"phase":"finished"'],
  ['running', '"kind":"', '"kind":7,"was":"'],
  ['running', '"updateNumber":', '"updateNumber":-'],
  ['gang', /"ports":\[\[\d+,\d+/g, '"ports":[[31000,31009'],
])('the task %s runs again if its launch is invalid, after %s became %s', (name, from, to) => {
  const { agent, ask } = recover(damage(`${taskPath(name)}/state`, from, to));
  const task = ask('task.get', { taskId: getTaskId(name) });
  expect(task).toMatchObject({ state: 'TASK_RUNNING', attempts: 2 });
  expect(agent.abandoned).toContainEqual(expect.stringContaining(getTaskId(name)));
});

test('a task that replaces an invalid one does not inherit its state znode', () => {
  const path = `${taskPath('held')}/state`;
  const { cluster, ask } = recover(damage(path, '{', '['));
  ask('task.submit', {
    name: 'held',
    idempotencyKey: 'held',
    command: 'x',
    resources: { cpus: 99 },
  });
  expect([cluster.coord.nodes.has(taskPath('held')), cluster.coord.nodes.has(path)]).toEqual([
    true,
    false,
  ]);
});

test('the elements of an invalid array stay, and an invalid element has not finished', () => {
  const element = getPath(`/${getTaskId('array')}_1$`);
  const { cluster } = recover(damage(`${taskPath('array')}/state`, '"next":1', '"next":9'));
  expect(cluster.coord.nodes.has(element)).toBe(true);
  const { ask } = recover(damage(element, '"position":0', '"position":2'));
  const { array } = ask('task.get', { taskId: getTaskId('array') });
  expect(array).toMatchObject({ finished: 0, unsuccessful: 1, running: 1 });
});

test('the tasks of frameworks whose records are invalid keep running', () => {
  const paths = ['fw', 'tasks'].map((id) => getPath(`frameworks/${id}$`));
  const invalid = paths.map((path) => [path, Buffer.from('{}')] as const);
  const { agent, warnings } = recover(new Map([...tree, ...invalid]));
  expect([...agent.abandoned, ...agent.killed]).toEqual([]);
  // The bundled framework writes its record anew.
  expect(warnings()).toEqual([expect.stringContaining(paths[0]!)]);
});

test('no record is JSON', () =>
  exercise(new Map([...tree].map(([path, data]) => [path, data.subarray(1)]))));

test('the main fields of the records are null', () => {
  const damage = (data: Uint8Array) =>
    Buffer.from(
      String(Buffer.from(data)).replace(/"(info|request|resources|lastRun)":/g, '"$1":null,"was":'),
    );
  exercise(new Map([...tree].map(([path, data]) => [path, damage(data)])));
});

/** The history stores an ended task's state together with its other znode. */
const ended = [taskPath('ended')].map((path) =>
  Buffer.from(`${readText(`${path}/state`).slice(0, -1)},"task":${readText(path)}}`),
);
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
      new ArchivedTasks(history as never, createCipher(), () => undefined).get('t1' as TaskId);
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
      if (tryParseJson(bytes.toString()) !== undefined && !bytes.equals(original))
        exercise(new Map(tree).set(path, bytes));
    },
    runs: 15,
  },
});
