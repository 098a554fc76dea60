/** Shows with short histories which repeated runs the ledger rejects, and which it accepts. */
import { expect, test } from 'vitest';
import type { TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { ProcessEnd } from '#actors/ports/processes.ts';
import { limits } from '#protocol/core/limits.ts';
import { type SubmitInput, submitRequest } from '#protocol/tasks/task-request.ts';
import type { TaskReason, TaskState } from '#protocol/tasks/task-states.ts';
import type { HistoryEntry } from '#protocol/tasks/task-views.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import { World } from '../../world/world.ts';
import { RunLedger } from './run-ledger.ts';

const FAILED: ProcessEnd = { kind: 'exited', exitCode: 1 };
const VANISHED: ProcessEnd = { kind: 'vanished' };
const BOTH = ['runs-as-written', 'no-unwritten-overlap'];

function submit(fields: Partial<SubmitInput> = {}) {
  const world = new World({ seed: 1 });
  const ledger = new RunLedger(world);
  const request = submitRequest.parse({ name: 'task', command: 'true', ...fields });
  ledger.onCreated('task', { order: 1, submittedAtMs: 0, request });
  const history: HistoryEntry[] = [{ state: 'TASK_QUEUED', atMs: 0 }];
  let count = 0;
  const commit = (state: TaskState, reason?: TaskReason) => {
    const attemptId = `task.${count}`;
    history.push({ state, reason, attemptId, atMs: 0 });
    if (history.length > limits.taskHistory) history.splice(1, 1);
    const node = { state, chart: {}, attempt: { attemptId }, history: [...history] };
    ledger.onState('task', node as unknown as TaskStateNode);
  };
  const start = (end?: ProcessEnd) => {
    count += 1;
    commit('TASK_STAGING');
    const spec = { env: { MESOZOO_TASK_ID: 'task' } };
    const process = { sandbox: `task.${count}`, hostname: `agent${count}`, spec, end };
    ledger.onStarted(process as unknown as VirtualProcess);
  };
  const listViolations = () => world.violations.found.map(({ checker }) => checker);
  return { ledger, commit, start, listViolations };
}

test.each([
  [{}, FAILED, 'REASON_COMMAND_EXITED', ['runs-as-written']],
  [{ retry: { attempts: 2 } }, FAILED, 'REASON_COMMAND_EXITED', []],
  [{}, VANISHED, 'REASON_AGENT_RESTARTED', []],
  [{ requeue: false }, VANISHED, 'REASON_AGENT_RESTARTED', ['runs-as-written']],
  // The record does not excuse a command that has ended by itself, nor a requeue that nobody asked for.
  [{}, FAILED, 'REASON_AGENT_RESTARTED', ['runs-as-written']],
  [{}, FAILED, 'REASON_REQUEUED', ['runs-as-written']],
  [{}, undefined, 'REASON_AGENT_REMOVED', BOTH],
  [{ unreachableSeconds: 5 }, undefined, 'REASON_AGENT_REMOVED', []],
  [{ requeue: true }, undefined, 'REASON_AGENT_REMOVED', []],
  [{ retry: { attempts: 2 } }, undefined, 'REASON_AGENT_REMOVED', []],
] as const)(
  'with %j, a second run after %j and %s violates %j',
  (fields, end, reason, expected) => {
    const task = submit(fields);
    task.start(end);
    task.commit('TASK_QUEUED', reason);
    task.start();
    expect(task.listViolations()).toEqual(expected);
  },
);

test('a retry that is used up allows no overlap', () => {
  const task = submit({ retry: { attempts: 2 } });
  task.start(FAILED);
  task.commit('TASK_QUEUED', 'REASON_COMMAND_EXITED');
  task.start();
  task.commit('TASK_QUEUED', 'REASON_AGENT_REMOVED');
  task.start();
  expect(task.listViolations()).toEqual(BOTH);
});

test.each([
  ['agent1', []],
  ['agent2', BOTH],
])('a run beside one on agent1, after %s is marked as gone, violates %j', (hostname, expected) => {
  const task = submit();
  task.start();
  task.ledger.goneHosts.add(hostname);
  task.commit('TASK_QUEUED', 'REASON_AGENT_REMOVED');
  task.start();
  expect(task.listViolations()).toEqual(expected);
});

test.each([0, limits.taskHistory])(
  'the requeue of an ended task gives it its attempts once more, also after %i interruptions',
  (interruptions) => {
    const task = submit();
    task.start(FAILED);
    task.commit('TASK_FAILED', 'REASON_COMMAND_EXITED');
    task.ledger.requeuedTasks.add('task');
    for (let done = 0; done < interruptions; done++) {
      task.start(VANISHED);
      task.commit('TASK_QUEUED', 'REASON_AGENT_RESTARTED');
    }
    task.start(FAILED);
    expect(task.listViolations()).toEqual([]);
    task.commit('TASK_QUEUED', 'REASON_COMMAND_EXITED');
    task.start();
    expect(task.listViolations()).toEqual(['runs-as-written']);
  },
);
