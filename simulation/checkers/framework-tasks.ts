/**
 * Compares the status updates that a framework received with the znodes and with the processes that
 * really ran:
 *
 * - every committed status was delivered, in order and under one uuid;
 * - the launch znode was kept until the terminal status was acknowledged;
 * - the terminal state is true;
 * - no existing task was reported as unknown.
 */
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { Violations } from '../core/violations.ts';
import type { KnownLaunch, LaunchOracle } from '../oracles/launch-oracle.ts';
import type { ProcessOracle } from '../oracles/process-oracle.ts';
import type { VirtualProcess } from '../processes/processes.ts';
import {
  type FrameworkRecords,
  type FrameworkTask,
  findRefusal,
} from '../records/framework-records.ts';
import { validateTerminalState } from './terminal-state.ts';

export function checkFrameworkTasks(
  records: FrameworkRecords,
  oracle: Pick<LaunchOracle, 'getLaunches'>,
  processes: Pick<ProcessOracle, 'byKey'>,
  violations: Violations,
): void {
  const launches = oracle.getLaunches(records.id);
  for (const task of records.tasks.values()) {
    const known = launches.get(task.taskId) ?? [];
    const [launch] = known;
    if (known.length > 1)
      violations.report(
        'launch-retained',
        `task ${task.taskId} was launched ${known.length} times: ${known.map(({ attemptId }) => attemptId).join(', ')}`,
      );
    // After a teardown the master no longer waits for acknowledgements.
    const wasTornDown =
      (launch?.deletedMs ?? 0) >= (records.tornDownFromMs ?? Number.POSITIVE_INFINITY);
    checkRefusal(task, launch, violations);
    checkStatuses(task, launch, wasTornDown, violations);
    checkProcesses(task, launch, processes, violations);
    if (launch === undefined || wasTornDown) continue;
    checkRetention(task, launch, violations);
    checkEnd(task, processes, violations);
  }
}

/** Only another instance ends a subscription, and the SDK must report that as a takeover. */
export function checkDismissals(
  { id, dismissals }: FrameworkRecords,
  violations: Violations,
): void {
  for (const { state, message, hasSuccessor } of dismissals)
    if (state !== 'dismissed' || !hasSuccessor)
      violations.report(
        'no-spurious-failover',
        `an instance of ${id} is ${state} ${hasSuccessor ? 'by' : 'without'} a successor: ${message}`,
      );
}

/**
 * If the master reports a task as unknown or invalid, its launch must be deleted or never have
 * existed.
 */
function checkRefusal(
  task: FrameworkTask,
  launch: KnownLaunch | undefined,
  violations: Violations,
): void {
  const refusal = findRefusal(task);
  if (refusal === undefined || launch === undefined) return;
  if (launch.deletedMs !== undefined && launch.deletedMs <= refusal.atMs) return;
  const { state, reason } = refusal.status;
  violations.report(
    'one-final-state',
    `task ${task.taskId} was reported as ${state} (${reason}) at ${refusal.atMs} ms, but ${launch.attemptId} was launched at ${launch.createdMs} ms and is ${launch.node.chart.value}`,
  );
}

function checkStatuses(
  task: FrameworkTask,
  launch: KnownLaunch | undefined,
  wasTornDown: boolean,
  violations: Violations,
): void {
  const report = (text: string) =>
    violations.report('statuses-in-order', `task ${task.taskId} ${text}`);
  const committed = launch?.statuses ?? [];
  const received = listFirstDeliveries(task);
  for (const status of received) {
    const written = committed.find(({ uuid }) => uuid === status.uuid);
    if (written === undefined) report(`received ${describe(status)}, which was never committed`);
    else if (describe(written) !== describe(status))
      report(`received ${describe(status)}, but ${describe(written)} was committed`);
  }
  const skips = committed.filter(({ uuid }) => !received.some((status) => status.uuid === uuid));
  if (skips.length > 0 && !wasTornDown && launch?.hasOverflowed === false)
    report(`never received ${skips.map(describe).join(', ')}`);
  const inOrder = committed.filter(({ uuid }) => received.some((status) => status.uuid === uuid));
  if (
    received.length === inOrder.length &&
    received.some(({ uuid }, at) => uuid !== inOrder[at]?.uuid)
  )
    report(
      `received ${received.map(describe).join(', ')}, but the commit order was ${inOrder.map(describe).join(', ')}`,
    );
}

/** The first delivery of each status that has a uuid. */
function listFirstDeliveries({ statuses: recordStatus }: FrameworkTask): readonly TaskStatus[] {
  const first = new Map<string, TaskStatus>();
  for (const { status } of recordStatus)
    if (status.uuid !== undefined && !first.has(status.uuid)) first.set(status.uuid, status);
  return [...first.values()];
}

/** A launch znode may be deleted only after the framework has acknowledged the terminal status. */
function checkRetention(task: FrameworkTask, launch: KnownLaunch, violations: Violations): void {
  if (launch.deletedMs === undefined) return;
  const end = launch.statuses.at(-1);
  const sentMs =
    end?.uuid !== undefined && isFinal(end.state) ? task.acknowledgedAtMs.get(end.uuid) : undefined;
  if (sentMs === undefined || sentMs > launch.deletedMs)
    violations.report(
      'launch-retained',
      `launch ${launch.attemptId} of task ${task.taskId} was deleted in state ${launch.node.chart.value} at ${launch.deletedMs} ms; its terminal status was acknowledged ${sentMs === undefined ? 'never' : `at ${sentMs} ms`}`,
    );
}

function checkProcesses(
  { taskId }: FrameworkTask,
  launch: KnownLaunch | undefined,
  processes: Pick<ProcessOracle, 'byKey'>,
  violations: Violations,
): void {
  const runs = processes.byKey.get(taskId) ?? [];
  const describeRuns = (some: readonly VirtualProcess[]) =>
    some.map(({ sandbox, hostname }) => `${sandbox} on ${hostname}`).join(', ');
  if (runs.length > 1)
    violations.report(
      'no-second-live-attempt',
      `task ${taskId} was started ${runs.length} times: ${describeRuns(runs)}`,
    );
  const live = runs.filter(({ end }) => end === undefined);
  if (live.length > 0)
    violations.report(
      'no-second-live-attempt',
      `task ${taskId} has ended, but ${describeRuns(live)} is still running`,
    );
  if (launch === undefined && runs.length > 0)
    violations.report('one-final-state', `task ${taskId} was never launched, but ran`);
}

function checkEnd(
  task: FrameworkTask,
  processes: Pick<ProcessOracle, 'byKey'>,
  violations: Violations,
): void {
  const { taskId, statuses: recordStatus } = task;
  const runs = processes.byKey.get(taskId) ?? [];
  const final = (text: string) => violations.report('one-final-state', `task ${taskId} ${text}`);
  const ends = recordStatus.filter(
    ({ status }) =>
      isFinal(status.state) &&
      (status.uuid !== undefined || status.reason === 'REASON_RECONCILIATION'),
  );
  const states = new Set(ends.map(({ status }) => status.state));
  if (states.size !== 1)
    final(
      `was launched and reported ${states.size === 0 ? 'no terminal state' : [...states].join(' and ')}`,
    );
  const end = ends.find(({ status }) => status.uuid !== undefined)?.status;
  const contradiction = validateTerminalState(
    {
      state: end?.state,
      reason: end?.reason,
      exitCode: end?.exit_code,
      mayBeKilled: task.isKillRequested || task.isTimed || end?.reason === 'REASON_AGENT_DRAINING',
    },
    runs,
  );
  if (contradiction !== undefined) final(contradiction);
}

function describe({ state, source, reason, uuid, timestamp, exit_code }: TaskStatus): string {
  return JSON.stringify({ state, source, reason, uuid, timestamp, exit_code });
}
