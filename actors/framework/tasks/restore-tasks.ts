/** Hands the tasks that a new leader has read to the framework's components, in the order they need. */

import type { LaunchRecovery } from '#actors/client/system/launch-host.ts';
import { forEachInSteps } from '#actors/core/time-slicer.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { listStoredLaunches, resumeAttempt } from './launch-recovery.ts';
import { isThrottled } from './lifecycle/throttles.ts';
import { type Call, isCall, isRun } from './model/calls.ts';
import type { Task } from './model/task.ts';
import type { Orphan } from './store/task-store.ts';
import type { WiredComponents } from './wired-components.ts';

export function* restoreTasks(
  framework: WiredComponents,
  launches: LaunchRecovery,
  tasks: readonly Task[],
  orphans: readonly Orphan[],
): Steps<void> {
  const { taskStore, lifecycle, attempts, deps } = framework;
  const { unreadable } = framework.recovery;
  const arrays: Task[] = [];
  const active: Task[] = [];
  const activeCalls: Call[] = [];
  const withEnds: Task[] = [];
  taskStore.skipNumbers(framework.archiver.accounting.numbersUpTo);
  // An orphan is an element whose array the previous leader never committed.
  for (const orphan of orphans) taskStore.removeOrphan(orphan);
  yield* forEachInSteps(tasks, (task) => {
    taskStore.addRecovered(task);
    if (task.element !== undefined) lifecycle.arrays.onElementRecovered(task);
    if (task.array !== undefined) arrays.push(task);
    else if (task.chart.isActive) (isCall(task) ? activeCalls : active).push(task as Call);
    if (task.ends !== undefined) withEnds.push(task);
    if (isThrottled(task)) lifecycle.throttles.onRecovered(task);
    framework.metricsCollector.onRecovered(task);
  });
  framework.calls.restore(activeCalls);
  yield* framework.uses.restore(tasks);
  yield* framework.ends.restore(withEnds, orphans, framework.archiver.accounting.lastEnds);
  yield* forEachInSteps(active, (task) => {
    for (const launch of listStoredLaunches(task, taskStore)) launches.add(launch);
    task.storedLaunches = undefined;
  });
  // The record of a task is damaged, but its process may still run. We let it run, so that a
  // later leader can continue it once the record is repaired. The task of a service's instance is
  // an exception: the service replaces a task that it cannot find, so the old process must end.
  for (const id of unreadable)
    if (framework.services.findPlaceId(id) === undefined) launches.keepRunning(id);
  yield* launches.load();
  framework.schedules.onRecovered();
  framework.notifications.onRecovered();
  yield* forEachInSteps(tasks, (task) => {
    if (isRun(task)) framework.runs.resume(task);
    if (!task.chart.isFinal) lifecycle.resume(task, unreadable);
  });
  for (const array of arrays) if (array.chart.isActive) lifecycle.resumeArray(array);
  yield* forEachInSteps(active, (task) =>
    resumeAttempt(deps.launches, launches, attempts, task, deps.ports.clock.wallMs()),
  );
  framework.calls.holdRestored(activeCalls);
  lifecycle.onRecovered();
  deps.ports.log.info('tasks recovered', { tasks: taskStore.size, live: taskStore.liveCount });
}
