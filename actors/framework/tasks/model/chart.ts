/** Runs the task statechart (machines/scheduling/task.ts) with snapshots that all tasks share. */
import type { EventFromLogic } from 'xstate';
import { type ChartSnapshot, SharedChart } from '#actors/core/shared-chart.ts';
import { taskMachine } from '#machines/scheduling/task.ts';
import { assert } from '#protocol/core/errors.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';

export type TaskEventType = EventFromLogic<typeof taskMachine>['type'];

/** The statechart actions that have side effects. */
const taskActions = [
  'enqueue',
  'dequeue',
  'scheduleRetry',
  'cancelRetry',
  'killAttempt',
  'freeResources',
  'completeTask',
] as const;
export type TaskAction = (typeof taskActions)[number];

export type TaskPhase =
  | 'blocked'
  | 'scheduled'
  | 'held'
  | 'queued'
  | 'idle'
  | 'retrying'
  | 'staging'
  | 'starting'
  | 'running'
  | 'killing'
  | 'requeueing'
  | 'unreachable'
  | 'finished'
  | 'failed'
  | 'killed'
  | 'error'
  | 'lost';

export interface TaskContext {
  readonly attemptsLeft: number;
  readonly killRequested: boolean;
  readonly held: boolean;
}

export type TaskChart = ChartSnapshot<TaskPhase, TaskContext, TaskState>;

export const taskChart = new SharedChart<
  TaskPhase,
  TaskContext,
  TaskState,
  TaskEventType,
  TaskAction
>(taskMachine, taskActions, (snapshot) => {
  const state = taskStates.find((name) => snapshot.hasTag(name as never));
  assert(state !== undefined, `the state ${snapshot.value} of the task chart has no tag`);
  return state;
});

export function createTaskChart(attempts: number, held = false): TaskChart {
  return taskChart.restore({
    value: 'blocked',
    context: { attemptsLeft: attempts, killRequested: false, held },
  });
}
