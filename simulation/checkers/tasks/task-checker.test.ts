/** Shows with short histories that each checker of tasks can fail, and accepts the correct history. */
import { describe, expect, test } from 'vitest';
import type { TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { type SubmitInput, submitRequest } from '#protocol/tasks/task-request.ts';
import type { TaskReason, TaskState } from '#protocol/tasks/task-states.ts';
import type { HistoryEntry } from '#protocol/tasks/task-views.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import { TaskRecords, taskEnvironment } from '../../records/task-records.ts';
import { World } from '../../world/world.ts';
import { AgentContact } from './agent-contact.ts';
import { TaskChecker } from './task-checker.ts';

function submit(fields: Partial<SubmitInput> = {}) {
  const world = new World({ seed: 1 });
  const records = new TaskRecords();
  const processes = new Map<string, VirtualProcess>();
  const nowMs = () => world.nowMs;
  const sources = {
    records,
    processes,
    agents: new AgentContact(world),
    successes: new Set<string>(),
    isAlone: true,
    policy: 'drf',
    nowMs,
    earliestWallMs: nowMs,
    latestWallMs: nowMs,
  };
  const checker = new TaskChecker(world.violations, sources, false);
  const resources = { cpus: 1 };
  const env = { [taskEnvironment.key]: 'key' };
  const request = submitRequest.parse({ name: 'task', command: 'true', env, resources, ...fields });
  records.byKey.set('key', { key: 'key', request });
  const create = () => checker.onCreated('task', { order: 1, submittedAtMs: 0, request });
  create();
  const history: HistoryEntry[] = [];
  const commit = (state: TaskState, reason?: TaskReason) => {
    const attemptId = `task.${processes.size}`;
    history.push({ state, reason, attemptId, atMs: 0 });
    const node = { state, chart: {}, attempt: { attemptId, resources }, history: [...history] };
    checker.onState('task', node as unknown as TaskStateNode);
    checker.endSlot();
  };
  return {
    checker,
    records,
    create,
    commit,
    /** Commits an attempt, whose process exits after 1 ms. */
    run: (exitCode: number) => {
      const process = { end: { kind: 'exited', exitCode }, startedMs: 0, endedMs: 1 };
      processes.set(`task.${processes.size + 1}`, process as VirtualProcess);
      commit('TASK_RUNNING');
    },
    answer: (endpoint: string, state: TaskState) =>
      checker.onReply({ endpoint, body: { taskId: 'task' }, sentMs: 1 }, { taskId: 'task', state }),
    firstViolation: () => world.violations.found[0]?.checker,
  };
}

test.each([
  [0, 'TASK_FINISHED', undefined, undefined],
  [1, 'TASK_FAILED', 'REASON_COMMAND_EXITED', undefined],
  [1, 'TASK_FINISHED', undefined, 'attempt-outcome-true'],
  [0, 'TASK_FAILED', 'REASON_COMMAND_EXITED', 'attempt-outcome-true'],
  [0, 'TASK_FAILED', 'REASON_MAX_COMPLETION_TIME_REACHED', 'attempt-outcome-true'],
  [0, 'TASK_KILLED', 'REASON_TASK_KILLED', 'attempt-outcome-true'],
  [0, 'TASK_QUEUED', 'REASON_AGENT_RESTARTED', 'attempt-outcome-true'],
  [0, 'TASK_QUEUED', 'REASON_AGENT_REMOVED', 'attempt-outcome-true'],
  [0, 'TASK_QUEUED', 'REASON_AGENT_DRAINING', 'attempt-outcome-true'],
] as const)(
  'exit code %i, recorded as %s with %s, violates %s',
  (exitCode, state, reason, expected) => {
    const task = submit({ timeoutSeconds: 1 });
    task.run(exitCode);
    task.commit(state, reason);
    expect(task.firstViolation()).toBe(expected);
  },
);

test.each([
  [1, 'task-retries'],
  [2, undefined],
  [3, 'task-retries'],
])('failing after two of %i attempts violates %s', (attempts, expected) => {
  const task = submit({ retry: { attempts } });
  task.run(1);
  task.commit('TASK_QUEUED', 'REASON_COMMAND_EXITED');
  task.run(1);
  task.commit('TASK_FAILED', 'REASON_COMMAND_EXITED');
  expect(task.firstViolation()).toBe(expected);
});

test.each([{ held: true }, { beginAtMs: 5 }, { dependsOn: ['task'] }, { gang: { ranks: 2 } }])(
  'one process must not start at once with %o',
  (fields) => {
    const task = submit(fields);
    task.run(0);
    expect(task.firstViolation()).toBe('task-start-allowed');
  },
);

test.each([
  ['task.get', 'TASK_QUEUED', undefined],
  ['task.get', 'TASK_FINISHED', 'task-reply-true'],
  ['task.kill', 'TASK_KILLED', 'task-command-durable'],
  ['task.hold', 'TASK_BLOCKED', 'task-command-durable'],
] as const)('answering %s with %s without a commit violates %s', (endpoint, state, expected) => {
  const task = submit();
  task.answer(endpoint, state);
  expect(task.firstViolation()).toBe(expected);
});

test.each(['TASK_ERROR', 'TASK_KILLED', 'TASK_FINISHED'] as const)(
  'a waiting task needs a reason to become %s',
  (state) => {
    const task = submit();
    task.commit(state);
    expect(task.firstViolation()).toBe('task-result-true');
  },
);

describe.each([{ beginAtMs: 5 }, { resources: { cpus: 3 } }])(
  'after an array gets %o',
  (changes) => {
    test.each([
      ['in progress', undefined],
      ['acknowledged', 'task-start-allowed'],
      ['in its own record', 'task-start-allowed'],
    ])('an element that ignores the change, which is %s, violates %s', (stage, expected) => {
      const { checker, records, firstViolation } = submit({ array: { indices: '1' } });
      const element = { array: 'task' as TaskId, position: 0 };
      checker.onCreated('task_1', { order: 1, submittedAtMs: 0, element });
      const array = checker.tasks.get('task')!;
      array.update({ ...array.node, changes }, 2);
      records.addCall({
        endpoint: 'task.change',
        body: { taskId: 'task', changes },
        sentMs: 1,
        ...(stage === 'acknowledged' && { acknowledgedMs: 3 }),
      });
      checker.onState('task_1', {
        ...array.node,
        state: 'TASK_STAGING',
        attempt: { attemptId: 'task_1.1', resources: { cpus: 1 } },
        changes: stage === 'in its own record' ? changes : undefined,
      } as TaskStateNode);
      checker.endSlot();
      expect(firstViolation()).toBe(expected);
    });
  },
);

test('a task is created once', () => {
  const task = submit();
  task.create();
  expect(task.firstViolation()).toBe('task-created-once');
});
