import { setImmediate } from 'node:timers/promises';
import { beforeEach, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { WorkflowCluster } from '#actors/framework/tasks/workflows/testing/workflow-cluster.ts';
import { defineWorkflow } from '#actors/shared/workflows/definition.ts';
import { type InspectionEvent, inspectionEventSchema } from '#protocol/cluster/inspection-api.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { StatelyFilter } from '#web/server/inspector/stately.ts';
import { InspectionFormatter } from './formatter.ts';
import { RunWatcher } from './run-watcher.ts';

const machine = createMachine({
  id: 'door',
  context: { code: 'secret' },
  initial: 'closed',
  states: {
    closed: { on: { OPEN: 'open' } },
    open: { initial: 'wide', states: { wide: {} }, on: { CLOSE: 'closed', REMOVE: 'gone' } },
    gone: { type: 'final' },
  },
});

let cluster: WorkflowCluster;
beforeEach(() => {
  cluster = new WorkflowCluster();
  cluster.deploy([defineWorkflow(machine, { callers: 'all' })]);
});

function watch(taskId?: string, prefix = '') {
  const events: InspectionEvent[] = [];
  const formatter = new InspectionFormatter(false);
  const filter = new StatelyFilter([]);
  const call = async (name: string, request: object) => cluster.ask(prefix + name, request);
  const watcher = new RunWatcher(
    { call: call as Connection['call'], clock: cluster.world.clock },
    { workflow: 'door@local', taskId },
    { onEvent: (event) => events.push(event), onErrorChange: (error) => expect.fail(error) },
  );
  watcher.watch();
  let read = 0;
  /** Returns the new lines after a poll, without their times. */
  const next = async () => {
    await setImmediate();
    cluster.run(1100);
    await setImmediate();
    const fresh = events.slice(read);
    read = events.length;
    for (const event of fresh)
      expect(filter.accepts(inspectionEventSchema.parse(event) as never)).toBe(true);
    return fresh.flatMap((event) => formatter.line(event)?.replace(/^\S+ +| {2}for .*/g, '') ?? []);
  };
  return { events, next, watcher };
}

const send = (taskId: string, ...types: string[]) =>
  types.map((type) => cluster.sendEvent(taskId, { type }));

test('a run replays its stored transitions, and then reports each new one once', async () => {
  const taskId = cluster.start('door', 'a');
  send(taskId, 'OPEN');
  const { events, next, watcher } = watch(taskId);
  expect(await next()).toEqual(['run.2  is  closed', 'run.2  OPEN  closed → open.wide']);
  expect(events[0]).toMatchObject({ name: 'door a', definition: expect.stringContaining('wide') });
  expect(events.at(-1)).toMatchObject({ snapshot: { context: { code: 'secret' } } });
  expect(await next()).toEqual([]);
  watcher.resync();
  expect(await next()).toEqual([]);
  expect(events.at(-1)).toMatchObject({
    type: '@xstate.actor',
    snapshot: { value: { open: 'wide' } },
  });
  send(taskId, 'CLOSE', 'OPEN', 'REMOVE');
  expect(await next()).toEqual([
    'run.2  CLOSE  open.wide → closed',
    'run.2  OPEN  closed → open.wide',
    'run.2  REMOVE  open.wide → gone',
  ]);
  expect(events.at(-1)).toMatchObject({ snapshot: { status: 'done' } });
  expect(await next()).toEqual([]);
});

test('a workflow shows its unfinished runs, and those that begin and end between two polls', async () => {
  send(cluster.start('door', 'ended'), 'OPEN', 'REMOVE');
  const waiting = cluster.start('door', 'waiting');
  send(waiting, 'OPEN');
  const { next } = watch();
  expect(await next()).toEqual(['run.3  is  open.wide']);
  send(cluster.start('door', 'short'), 'OPEN', 'REMOVE');
  cluster.tell('cancel', { taskId: waiting });
  expect(await next()).toEqual([
    'run.4  is  closed',
    'run.4  OPEN  closed → open.wide',
    'run.4  REMOVE  open.wide → gone',
    'run.3  (cancelled)  open.wide',
  ]);
  expect(await next()).toEqual([]);
});

test("another user's run has only its states", async () => {
  cluster.ask('user.add', { name: 'ada' });
  const taskId = cluster.start('door', 'secret');
  const { events, next } = watch(taskId, 'as.ada.');
  expect(await next()).toEqual(['run.2  is  closed']);
  send(taskId, 'OPEN');
  expect(await next()).toEqual(['run.2  (transition)  closed → open.wide']);
  const withoutDefinitions = events.map((event) => ({ ...event, definition: undefined }));
  expect(JSON.stringify(withoutDefinitions)).not.toContain('secret');
});
