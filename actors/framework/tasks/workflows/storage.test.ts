import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineWorkflow, fromFunction } from '#actors/shared/workflows/definition.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { WorkflowCluster } from './testing/workflow-cluster.ts';

const TIMER_MS = 20_000;
const RETENTION_SECONDS = 120;
const machine = createMachine({
  id: 'order',
  initial: 'awaiting',
  states: {
    awaiting: { on: { APPROVE: 'charging', DROP: 'done', WAIT: 'timed' } },
    timed: { after: { [TIMER_MS]: 'charging' } },
    charging: { invoke: { src: fromFunction('charge'), onDone: 'done' } },
    done: { type: 'final' },
  },
});

function setUp() {
  const cluster = new WorkflowCluster();
  const workflow = defineWorkflow(machine, { retentionSeconds: RETENTION_SECONDS });
  const worker = cluster.deploy([workflow], ['charge']);
  const startWith = (type: string) => {
    const run = cluster.start('order', type);
    cluster.sendEvent(run, { type });
    return run;
  };
  const countCharges = () => worker.started.filter((one) => one.function === 'charge').length;
  return { cluster, worker, startWith, countCharges };
}

/** A restore marks the calls' log with an empty segment. */
function restore(cluster: WorkflowCluster): void {
  cluster.run(500);
  let serial = 10_000;
  while (!cluster.coord.nodes.has(treePaths.callSegment(serial - 1))) serial -= 1;
  cluster.coord.write('create', { path: treePaths.callSegment(serial), data: new Uint8Array() });
  cluster.changeLeader();
}

test('after a restore, neither an event nor a timer begins a step until its run is released', () => {
  const { cluster, startWith, countCharges } = setUp();
  const ended = startWith('DROP');
  const runs = [startWith('OTHER'), startWith('WAIT')];
  restore(cluster);
  expect(cluster.sendEvent(runs[0]!, { type: 'APPROVE' })).toBe('queued');
  cluster.run(TIMER_MS);
  cluster.changeLeader();
  expect(runs.map((run) => cluster.getRun(run))).toMatchObject([
    { status: 'held', states: ['awaiting'] },
    { status: 'held', states: ['timed'] },
  ]);
  expect(runs.map((run) => cluster.get(run).holdCause)).toEqual(['restore', 'restore']);
  expect([countCharges(), cluster.getRun(ended).status]).toEqual([0, 'done']);
  for (const taskId of runs) cluster.ask('task.release', { taskId });
  expect(runs.map((run) => cluster.getRun(run).states)).toEqual([['charging'], ['charging']]);
  expect(countCharges()).toBe(2);
});

test('a step that ran at the time of a backup is held too, and its run goes on after both are released', () => {
  const { cluster, worker, startWith, countCharges } = setUp();
  const run = startWith('APPROVE');
  const step = cluster.getRun(run).steps[0]!.taskId;
  restore(cluster);
  // Its attempt from before the restore was aborted.
  worker.finish(step, { outcome: 'aborted' });
  cluster.ask('task.release', { taskId: run });
  expect(cluster.getRun(run)).toMatchObject({ status: 'active', states: ['charging'] });
  expect([cluster.get(step).holdCause, countCharges()]).toEqual(['restore', 1]);
  cluster.ask('task.release', { taskId: step });
  cluster.run(500);
  worker.finish(step);
  expect(cluster.getRun(run).status).toBe('done');
});

test('an ended run expires and frees its id, and one that waits does not', () => {
  const { cluster, worker, startWith, countCharges } = setUp();
  const waiting = startWith('OTHER');
  const charge = () => {
    const run = startWith('APPROVE');
    worker.finish(cluster.getRun(run).steps[0]!.taskId);
    expect(cluster.getRun(run).status).toBe('done');
  };
  charge();
  cluster.run((RETENTION_SECONDS / 2) * 1000);
  startWith('APPROVE');
  expect(countCharges()).toBe(1);
  cluster.run(3 * RETENTION_SECONDS * 1000);
  const named = { workflow: 'order', id: 'APPROVE' };
  expect(cluster.refusal('workflow.get', named)).toMatchObject({ code: 'NO_TASK' });
  expect(cluster.tell('list', { workflow: 'order', status: 'done' }).runs).toEqual([]);
  expect(cluster.getRun(waiting).status).toBe('active');
  // Its step is kept for a day, and must not count as that of the new run.
  charge();
  expect(countCharges()).toBe(2);
});
