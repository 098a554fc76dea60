import { expect, test } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import {
  defineWorkflow,
  fromCommand,
  fromFunction,
  fromWorkflow,
} from '#actors/shared/workflows/definition.ts';
import type { FakeWorker } from '../calls/testing/call-cluster.ts';
import { WorkflowCluster } from './testing/workflow-cluster.ts';

const DAY_MS = 86_400_000;
const steps = ['reserve', 'charge', 'release'];
const actors = Object.fromEntries(steps.map((name) => [name, fromFunction(name)]));

function defineOrder({ awaiting = 'awaiting', approvalMs = DAY_MS, migrate = {} } = {}) {
  const machine = setup({ actors }).createMachine({
    id: 'order',
    initial: 'reserving',
    context: ({ input }) => ({ item: (input as { item: string }).item }),
    output: ({ context }) => context,
    states: {
      reserving: {
        invoke: {
          src: 'reserve',
          input: ({ context }) => context.item,
          onDone: { target: awaiting, actions: assign({ ticket: ({ event }) => event.output }) },
        },
      },
      [awaiting]: { on: { APPROVE: 'charging' }, after: { [approvalMs]: 'releasing' } },
      charging: { invoke: { src: 'charge', onDone: 'done' }, on: { CANCEL: 'releasing' } },
      releasing: { invoke: { src: 'release', onDone: 'done' } },
      done: { type: 'final' },
    },
  });
  return defineWorkflow(machine, { migrate });
}

const listSteps = ({ started }: FakeWorker) =>
  started.map((one) => one.function).filter((name) => steps.includes(name));

function finishStep(cluster: WorkflowCluster, worker: FakeWorker, result: object = {}) {
  worker.finish(worker.running.values().next().value!.taskId, result);
  cluster.run(50);
}

/** Returns a run that awaits its approval. */
function setUp() {
  const cluster = new WorkflowCluster();
  const worker = cluster.deploy([defineOrder()], steps);
  const run = cluster.start('order', 'o1', { item: 'book' });
  finishStep(cluster, worker, { result: '7' });
  return { cluster, worker, run };
}

test('the id of a run is refused for another input', () => {
  const { cluster } = setUp();
  expect(() => cluster.start('order', 'o1', { item: 'piano' })).toThrow(
    /IDEMPOTENCY_CONFLICT.*o1.* was started with another input.*choose another id/,
  );
});

test('a run starts once, takes a keyed event once, and ends with its output, across failovers', () => {
  const { cluster, worker, run } = setUp();
  cluster.changeLeader();
  expect(cluster.start('order', 'o1', { item: 'book' })).toBe(run);
  expect(cluster.ask('task.explain', { taskId: run }).summary).toBe(
    'the run waits in awaiting for a timer or an event',
  );
  expect(cluster.sendEvent(run, { type: 'CANCEL' })).toBe('ignored');
  expect(cluster.sendEvent(run, { type: 'APPROVE' }, 'k')).toBe('taken');
  cluster.changeLeader();
  finishStep(cluster, worker);
  const result = { item: 'book', ticket: 7 };
  expect(cluster.ask('task.wait', { taskIds: [run] })).toMatchObject({ tasks: [{ result }] });
  expect(cluster.listStates(run)).toEqual(['TASK_FINISHED']);
  cluster.run(60_000);
  cluster.changeLeader();
  expect(cluster.sendEvent(run, { type: 'APPROVE' }, 'k')).toBe('taken');
  expect(cluster.sendEvent(run, { type: 'APPROVE' })).toBe('ignored');
  expect(listSteps(worker)).toEqual(['reserve', 'charge']);
  expect(cluster.tell('get', { workflow: 'order', id: 'o1' })).toMatchObject({
    id: 'o1',
    status: 'done',
    output: result,
    transitions: [
      { kind: 'start', states: ['reserving'], steps: [{ name: 'reserving invoke 0' }] },
      { kind: 'done', states: ['awaiting'] },
      { kind: 'event', name: 'CANCEL', isIgnored: true },
      { kind: 'event', name: 'APPROVE', states: ['charging'] },
      { kind: 'done', states: ['done'] },
    ],
  });
  expect(cluster.tell('list', { workflow: 'order', status: 'done' }).runs).toMatchObject([
    { id: 'o1' },
  ]);
});

test('a timer that is due comes before a later event, also if no worker has run meanwhile', () => {
  const { cluster, worker, run } = setUp();
  worker.crash();
  cluster.tell('advance', { taskId: run, seconds: DAY_MS / 1000 - 5 });
  cluster.changeLeader();
  cluster.run(5000);
  expect(cluster.sendEvent(run, { type: 'APPROVE' }, 'k')).toBe('queued');
  const next = cluster.deploy([defineOrder()], steps);
  expect(cluster.sendEvent(run, { type: 'APPROVE' }, 'k')).toBe('ignored');
  expect(listSteps(next)).toEqual(['release']);
});

test('leaving a state ends its step before the next one begins', () => {
  const { cluster, worker, run } = setUp();
  cluster.sendEvent(run, { type: 'APPROVE' });
  cluster.sendEvent(run, { type: 'CANCEL' });
  cluster.changeLeader();
  expect([worker.aborted.size, listSteps(worker)]).toEqual([1, ['reserve', 'charge']]);
  // It has ignored its signal, and the machine must not hear of its result.
  finishStep(cluster, worker);
  expect(listSteps(worker)).toEqual(['reserve', 'charge', 'release']);
  expect(cluster.getRun(run).states).toEqual(['releasing']);
});

test('an unhandled error stops a run, is a problem, and a retry repeats the step', () => {
  const { cluster, worker, run } = setUp();
  cluster.sendEvent(run, { type: 'APPROVE' });
  finishStep(cluster, worker, { outcome: 'failed', error: { name: 'Error', message: 'declined' } });
  cluster.changeLeader();
  expect(cluster.getRun(run)).toMatchObject({
    status: 'stopped',
    states: ['charging'],
    failure: {
      message: expect.stringMatching(
        /"charging invoke 0" has failed, and has no onError: Error: declined/,
      ),
    },
  });
  expect(cluster.ask('cluster.state', {}).problems).toContainEqual(
    expect.objectContaining({ code: 'RUN_STOPPED' }),
  );
  cluster.tell('retry', { taskId: run });
  finishStep(cluster, worker);
  expect(cluster.getRun(run).status).toBe('done');
  expect(listSteps(worker)).toEqual(['reserve', 'charge', 'charge']);
});

test('a version that would strand a run is refused, unless it maps the state and the timer', () => {
  const { cluster, worker, run } = setUp();
  const { dueAtMs } = cluster.getRun(run).timers[0]!;
  const changed = { awaiting: 'approval', approvalMs: 5 };
  expect(cluster.deploy([defineOrder(changed)], steps).refusal).toContain(
    `wait in "awaiting" (1 run), "awaiting after ${DAY_MS}" (1 run)`,
  );
  expect(cluster.deploy([], steps).refusal).toContain('has 1 unfinished run');
  const migrate = { awaiting: 'approval', [`awaiting after ${DAY_MS}`]: 'approval after 5' };
  expect(cluster.deploy([defineOrder({ ...changed, migrate })], steps).refusal).toBeUndefined();
  expect(cluster.tell('describe', { workflow: 'order' })).toMatchObject({
    runs: { active: 1 },
    states: { approval: 1 },
  });
  const before = worker.started.length;
  cluster.sendEvent(run, { type: 'OTHER' });
  expect(cluster.getRun(run).timers).toEqual([{ name: 'approval after 5', dueAtMs }]);
  expect(worker.started).toHaveLength(before);
  // A rollback.
  expect(cluster.deploy([defineOrder()], steps).refusal).toContain('wait in "approval" (1 run)');
});

test('cancelling a run ends its child and its command first', () => {
  const child = defineWorkflow(
    createMachine({ id: 'child', invoke: { src: fromCommand(() => ({ command: 'sleep 9' })) } }),
  );
  const parent = defineWorkflow(
    createMachine({ id: 'parent', invoke: { src: fromWorkflow(child) } }),
  );
  const cluster = new WorkflowCluster();
  cluster.deploy([parent, child]);
  const run = cluster.start('parent', 'p');
  cluster.run(500);
  const command = cluster.host.started.at(-1)!;
  cluster.host.slowToKill = true;
  cluster.tell('cancel', { taskId: run });
  cluster.changeLeader();
  expect(cluster.getRun(run).status).toBe('active');
  cluster.host.status(command, 'TASK_KILLED');
  expect(cluster.getRun(run).status).toBe('cancelled');
  expect(cluster.ask('cluster.state', {}).tasks).toMatchObject({ TASK_KILLED: 3 });
});

test.each([
  [
    'a context with a date',
    { entry: assign({ at: () => new Date() }) },
    'context.at is an instance',
  ],
  ['an unknown function', { invoke: { src: fromFunction('nope') } }, 'was refused: no worker'],
])('%s stops the run', (_, state, message) => {
  const cluster = new WorkflowCluster();
  const machine = createMachine({
    id: 'w',
    initial: 'a',
    states: { a: { on: { GO: 'b' } }, b: state as never },
  });
  cluster.deploy([defineWorkflow(machine)]);
  const run = cluster.start('w', '1');
  cluster.sendEvent(run, { type: 'GO' });
  expect(cluster.getRun(run).failure!.message).toContain(message);
});

test('a transition is repeated when its worker dies, until it has killed three', () => {
  const { cluster, worker, run } = setUp();
  let current = worker;
  current.run = () => undefined;
  cluster.tell('send', { taskId: run, event: { type: 'APPROVE' }, timeoutSeconds: 0 });
  for (let crashes = 0; crashes < 3; crashes++) {
    expect(current.running.size).toBe(1);
    current.crash();
    cluster.run(500);
    const { functions } = current.declaration;
    current = cluster.addWorker({ functions }, { run: () => undefined });
  }
  expect(cluster.getRun(run)).toMatchObject({ status: 'stopped', states: ['awaiting'] });
  cluster.deploy([defineOrder()], steps);
  current.crash();
  cluster.tell('retry', { taskId: run });
  expect(cluster.getRun(run).states).toEqual(['charging']);
});
