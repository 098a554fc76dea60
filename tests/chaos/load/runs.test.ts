import { describe, expect, it, test } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { type AgentLoss, checkRuns, parseRuns, type Run } from './runs.ts';

const finished = (overrides: object = {}) =>
  ({
    taskId: 't',
    state: 'TASK_FINISHED',
    exitCode: 0,
    attempts: 1,
    endedAtMs: 2000,
    ...overrides,
  }) as TaskView;
const lost = finished({
  state: 'TASK_LOST',
  exitCode: undefined,
  reason: 'REASON_AGENT_REMOVED',
  attempt: { hostname: 'agent-1' },
});
const run = (attemptId = 't.1', atMs = 1000, taskId = 't'): Run => ({
  taskId,
  attemptId,
  atMs,
  agent: 'agent-1',
});
const loss: AgentLoss = { agent: 'agent-1', state: 'TASK_LOST', healedAtMs: 9000 };

it('parses the runs that tasks recorded', () => {
  expect(parseRuns('t t.1 agent-1 30\nt t.2 agent-1 80\n', 700)).toEqual([run(), run('t.2', 1500)]);
  expect(parseRuns('', 700)).toEqual([]);
});

describe('runs are valid when', () => {
  test.each<[string, TaskView, Run[], AgentLoss?]>([
    ['a task has run once and finished', finished(), [run()]],
    ['a lost attempt was retried', finished({ attempts: 2 }), [run(), run('t.2')], loss],
    ["a task's agent is lost permanently", lost, [run()], loss],
    ['the agent was lost before the task started', lost, [], loss],
    [
      'the wrapper was paused with the agent before it started the command',
      lost,
      [run('t.1', 9300)],
      loss,
    ],
  ])('%s', (_title, task, runs, agent) => {
    expect(checkRuns([task], runs, agent)).toEqual([]);
  });
});

describe('a violation is reported:', () => {
  test.each<[string, TaskView, Run[], AgentLoss?]>([
    ['has not ended', finished({ state: 'TASK_RUNNING' }), [run()]],
    ['ended as TASK_FAILED', finished({ state: 'TASK_FAILED' }), [run()], loss],
    ['ended as TASK_FINISHED', finished({ exitCode: 1 }), [run()]],
    ['ended as TASK_LOST', lost, [run()]],
    ['ended as TASK_LOST', lost, [run()], { ...loss, state: 'TASK_KILLED' }],
    ['ended as TASK_LOST', lost, [run()], { ...loss, agent: 'agent-2' }],
    ['finished without having run', finished(), []],
    ['an attempt ran twice', finished(), [run(), run()]],
    ['ran as 2 attempts, 1 are known', finished(), [run(), run('t.2')]],
    ['started after it had ended', lost, [run('t.1', 2100)], loss],
    ['started after it had ended', lost, [run('t.1', 10_100)], loss],
    ['started after it had ended', lost, [run('t.1', 9300)], { ...loss, agent: 'agent-2' }],
    ['never acknowledged', finished(), [run(), run('other.1', 1, 'other')]],
  ])('%s', (violation, task, runs, agent) => {
    expect(checkRuns([task], runs, agent).join()).toContain(violation);
  });
});
