/** How an agent receives, checkpoints and answers the launches of one turn. */
import { expect, test } from 'vitest';
import type { BatchItem } from '#protocol/agents/batches.ts';
import { toBatch } from '#protocol/agents/batches.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { AgentWorld, launchMessage } from './testing/world.ts';

const resources = { cpus: 0.01, mem: 1, disk: 0, gpus: 0, ports: [] };
const launch = (attemptId: string, command: object = {}) =>
  launchMessage(attemptId, {
    resources,
    info: { command: { value: 'true', working_directory: '/common', ...command } },
  });
const withVariable = (value: string) => ({ environment: { variables: [{ name: 'N', value }] } });
const countInJournal = (world: AgentWorld, text: string) =>
  Buffer.from(world.storage.files.get('attempts.journal')!).toString('latin1').split(text).length -
  1;

function send(world: AgentWorld, items: readonly BatchItem[], epoch?: number): void {
  world.sendFromMaster(toBatch(items), { epoch });
  world.run(50);
}

test('similar tasks are in the journal once', () => {
  const world = AgentWorld.registered();
  // The agent dies between the checkpoint and the first start.
  world.storage.crashAt = world.storage.done + 1;
  send(world, [
    launch('a.1', withVariable('1')),
    launch('b.1', withVariable('2')),
    launch('c.1', { value: 'false' }),
  ]);
  expect([world.processes.launches, countInJournal(world, '/common')]).toEqual([[], 1]);
  world.restart();
  expect(
    world.processes.launches.map(({ env, argv, directory }) => [
      env.MESOZOO_ATTEMPT_ID,
      env.N,
      argv.at(-1),
      directory,
    ]),
  ).toEqual([
    ['a.1', '1', 'true', '/common'],
    ['b.1', '2', 'true', '/common'],
    ['c.1', undefined, 'false', '/common'],
  ]);
});

test('an invalid task of a batch is rejected alone, and no task inherits from another', () => {
  const world = AgentWorld.registered();
  send(world, [
    launch('a.1', withVariable('1')),
    launch('b.1', { value: undefined }),
    launch('c.1', { environment: { variables: 7 } }),
    launch('d.1'),
    launch('e.1', { working_directory: undefined }),
  ]);
  expect(world.processes.launches.map((one) => [one.sandbox, one.env.N, one.directory])).toEqual([
    ['a.1', '1', '/common'],
    ['d.1', undefined, '/common'],
    ['e.1', undefined, undefined],
  ]);
  expect(['b.1', 'c.1'].map((id) => world.updates(id)[0]?.reason)).toEqual([
    'REASON_TASK_INVALID',
    'REASON_TASK_INVALID',
  ]);
});

test("a deposed master's batch has no effect", () => {
  const world = AgentWorld.registered();
  send(world, [launch('a.1'), launch('b.1')], 9);
  expect([world.processes.launches, world.messages('refused').length]).toEqual([[], 2]);
});

test('the updates of one turn travel in one message', () => {
  const world = AgentWorld.registered();
  world.acknowledges = false;
  const ids = Array.from({ length: 40 }, (_, index) => `a.${index}` as AttemptId);
  const types: string[] = [];
  world.onPublished = (payload) =>
    types.push(/status(es)?/.exec(String(Buffer.from(payload)))?.[0] ?? 'other');
  send(
    world,
    ids.map((id) => ({ ...launch(id), executor: 'noop' })),
  );
  const count = (type: string) => types.filter((one) => one === type).length;
  expect({ status: count('status'), statuses: count('statuses') }).toEqual({
    status: 0,
    statuses: 1,
  });
  send(
    world,
    ids.map((attemptId) => ({ type: 'acknowledge', attemptId, number: 1 })),
  );
  world.run(3000);
  expect(ids.map((id) => world.updates(id).length)).toEqual(ids.map(() => 1));
});
