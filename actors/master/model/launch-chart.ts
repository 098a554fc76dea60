/** The shared instance of the chart machines/scheduling/launch.ts, which all launches use. */
import type { EventFromLogic } from 'xstate';
import { launchMachine } from '#machines/scheduling/launch.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import { type ChartSnapshot, SharedChart } from '../../core/shared-chart.ts';

export type LaunchEventType = EventFromLogic<typeof launchMachine>['type'];

/** The chart's actions that have side effects. */
const launchActions = ['sendKill', 'freeResources', 'forget'] as const;
export type LaunchAction = (typeof launchActions)[number];

export type LaunchPhase =
  | 'staging'
  | 'starting'
  | 'running'
  | 'killing'
  | 'unreachable'
  | 'finished'
  | 'failed'
  | 'killed'
  | 'lost'
  | 'forgotten';

export interface LaunchContext {
  readonly killRequested: boolean;
}

/** `state` is undefined in the final state `forgotten`. */
export type LaunchChart = ChartSnapshot<LaunchPhase, LaunchContext, TaskState | undefined>;

export const launchChart = new SharedChart<
  LaunchPhase,
  LaunchContext,
  TaskState | undefined,
  LaunchEventType,
  LaunchAction
>(launchMachine, launchActions, (snapshot) =>
  taskStates.find((name) => snapshot.hasTag(name as never)),
);

export function newLaunchChart(): LaunchChart {
  return launchChart.restore({ value: 'staging', context: { killRequested: false } });
}
