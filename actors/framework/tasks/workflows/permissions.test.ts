import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineWorkflow, fromFunction } from '#actors/shared/workflows/definition.ts';
import { WorkflowCluster } from './testing/workflow-cluster.ts';

const machine = createMachine({
  id: 'order',
  context: ({ input }) => ({ input }),
  initial: 'awaiting',
  states: {
    awaiting: { on: { APPROVE: 'charging' }, after: { 86400000: 'done' } },
    charging: { invoke: { src: fromFunction('charge'), input: 'secret', onDone: 'done' } },
    done: { type: 'final' },
  },
  output: 'secret',
});

/** `local` owns the workflow, which `ada` and `bob` may start. `ada` has a run that waits. */
function setUp() {
  const cluster = new WorkflowCluster();
  for (const name of ['ada', 'bob', 'eve']) cluster.ask('user.add', { name });
  const worker = cluster.deploy([defineWorkflow(machine, { callers: ['ada', 'bob'] })], ['charge']);
  const ask = (user: string, name: string, request: object) => {
    const reply = cluster.ask(`as.${user}.${name}`, request);
    cluster.run(100);
    return reply as Record<string, never>;
  };
  const named = { workflow: 'order@local', id: 'secret-id' };
  const taskId: string = ask('ada', 'workflow.start', { ...named, input: 'secret' }).taskId!;
  const approve = () => ask('ada', 'workflow.send', { taskId, event: { type: 'APPROVE' } });
  return { cluster, worker, ask, named, taskId, approve };
}

test('only its callers start a workflow, and each has ids of their own', () => {
  const { ask, named, taskId } = setUp();
  expect(ask('eve', 'workflow.start', named).error).toMatchObject({ code: 'NO_FUNCTION' });
  for (const name of ['list', 'describe'])
    expect(ask('eve', `workflow.${name}`, { workflow: named.workflow }).error).toMatchObject({
      code: 'NO_FUNCTION',
    });
  expect(ask('bob', 'workflow.get', named).error).toMatchObject({ code: 'NO_TASK' });
  const own = ask('bob', 'workflow.start', named).taskId;
  expect(own).not.toBe(taskId);
  expect(ask('bob', 'workflow.get', named)).toMatchObject({ taskId: own, owner: 'bob' });
});

test.each([
  ['workflow.send', { event: { type: 'APPROVE' } }],
  ['workflow.cancel', {}],
  ['workflow.retry', {}],
  ['workflow.advance', { seconds: 86_400 }],
])("%s is refused for another user's run", (name, request) => {
  const { cluster, ask, named, taskId } = setUp();
  const { nowMs, ...before } = cluster.getRun(taskId);
  for (const user of ['bob', 'eve'])
    for (const run of [{ taskId }, { ...named, owner: 'ada' }])
      expect(ask(user, name, { ...run, ...request }).error).toMatchObject({ code: 'NOT_ALLOWED' });
  expect(cluster.getRun(taskId)).toMatchObject(before);
  expect(ask('ada', name, { taskId, ...request }).error).toBeUndefined();
});

test("another user sees a run's states, and never its id, context, error or output", () => {
  const { cluster, worker, ask, named, taskId, approve } = setUp();
  const read = (user: string) =>
    JSON.stringify([
      ask(user, 'workflow.get', { taskId }),
      ...[undefined, 'done'].map((status) =>
        ask(user, 'workflow.list', { workflow: named.workflow, status }),
      ),
      ask(user, 'task.wait', { taskIds: [taskId], timeoutSeconds: 0 }),
      ask(user, 'task.ends', { after: 'oldest' }),
      ...['task.list', 'task.search', 'cluster.state'].map((name) => ask(user, name, {})),
      ...['get', 'explain', 'output'].map((name) => ask(user, `task.${name}`, { taskId })),
    ]);
  const check = (status: string, state: string) => {
    const seen = { status, states: [state], redacted: true };
    expect(ask('bob', 'workflow.get', { taskId })).toMatchObject(seen);
    for (const user of ['bob', 'eve']) expect(read(user)).not.toContain('secret');
    expect(read('ada')).toContain('secret-id');
  };
  const finishStep = (result: object) => {
    worker.finish(worker.running.values().next().value!.taskId, result);
    cluster.run(100);
  };
  check('active', 'awaiting');
  approve();
  finishStep({ outcome: 'failed', error: { name: 'secret', message: 'secret' } });
  check('stopped', 'charging');
  ask('ada', 'workflow.retry', { taskId });
  finishStep({ result: '"secret"' });
  check('done', 'done');
});

test("a step belongs to the workflow's owner, so the run's owner needs no right to call it", () => {
  const { cluster, worker, ask, taskId, approve } = setUp();
  approve();
  const step = cluster.getRun(taskId).steps[0]!.taskId;
  expect(worker.started.at(-1)).toMatchObject({ function: 'charge', caller: 'local' });
  expect(cluster.get(step)).toMatchObject({ owner: 'local' });
  expect(ask('ada', 'task.submit', { function: 'charge@local' }).error).toMatchObject({
    code: 'NO_FUNCTION',
  });
  expect(ask('ada', 'task.kill', { taskId: step }).error).toMatchObject({ code: 'NOT_ALLOWED' });
  ask('ada', 'workflow.cancel', { taskId });
  expect(worker.aborted.size).toBe(1);
});
