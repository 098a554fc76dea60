/**
 * Sends a signal to a running task, to every rank of a gang, or to every running element of an
 * array. Signals are not persisted.
 */

import type { AttemptRelay } from '#actors/client/system/attempt-relay.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SignalTarget, TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { listLaunched } from '../lifecycle/launches.ts';
import type { Task } from '../model/task.ts';

/**
 * Replies once all agents have replied. Throws TASK_ENDED; fails with NOT_RUNNING, or with TIMEOUT
 * if an agent does not reply.
 */
export function signalTask(
  relay: AttemptRelay,
  task: Task,
  { signal, to }: { readonly signal: TaskSignal; readonly to?: SignalTarget },
  respond: (reply: TaskReplies['signal']) => void,
  refuse: (error: MesozooError) => void,
): void {
  if (task.chart.isFinal)
    throw new MesozooError('TASK_ENDED', `task ${task.id} has ended as ${task.chart.state}`);
  const tasks = [...(task.array?.live.values() ?? [task])];
  for (const one of tasks) one.signalledAttemptId = one.attempt?.attemptId;
  const running = tasks.flatMap(listLaunched);
  let pending = running.length;
  let signalled = 0;
  let unanswered = 0;
  const finish = () => {
    // Not UNAVAILABLE, because clients retry that error automatically and would repeat the signal.
    if (unanswered > 0)
      refuse(new MesozooError('TIMEOUT', `an agent of task ${task.id} did not reply`));
    else if (signalled > 0) respond({ taskId: task.id, signalled });
    else refuse(new MesozooError('NOT_RUNNING', `task ${task.id} is not running`));
  };
  if (pending === 0) finish();
  const onOutcome = (error?: MesozooError) => {
    if (error === undefined) signalled += 1;
    else if (error.code !== 'NOT_RUNNING') unanswered += 1;
    if (--pending === 0) finish();
  };
  for (const target of running) relay.signal(target, { signal, to }, () => onOutcome(), onOutcome);
}
