/** A signal for what a task runs: for each part of a gang, and each running element of an array. Nothing is kept of it. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { SignalTarget, TaskSignal } from '../../../../protocol/tasks/spec/signals.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import { isLive } from '../model/statuses.ts';
import type { Task } from '../model/task.ts';

/** Answers when all agents have. Throws TASK_ENDED; refuses with NOT_RUNNING, or TIMEOUT where an agent is silent. */
export function signalTask(
  scheduler: Scheduler,
  task: Task,
  { signal, to }: { readonly signal: TaskSignal; readonly to: SignalTarget },
  respond: (reply: TaskReplies['signal']) => void,
  refuse: (error: MesozooError) => void,
): void {
  if (task.chart.isFinal)
    throw new MesozooError('TASK_ENDED', `task ${task.id} has ended as ${task.chart.state}`);
  const running = [...(task.array?.live.values() ?? [task])].flatMap(({ chart, attempt }) =>
    chart.isActive && attempt !== undefined
      ? (attempt.parts?.filter(isLive) ?? [attempt]).map(({ attemptId }) => attemptId)
      : [],
  );
  let open = running.length;
  let signalled = 0;
  let silent = 0;
  const answer = () => {
    // Not UNAVAILABLE, after which a client would send it again by itself.
    if (silent > 0)
      refuse(new MesozooError('TIMEOUT', `an agent of task ${task.id} does not answer`));
    else if (signalled > 0) respond({ taskId: task.id, signalled });
    else refuse(new MesozooError('NOT_RUNNING', `task ${task.id} does not run at present`));
  };
  if (open === 0) answer();
  for (const value of running)
    scheduler.signal({ taskId: { value }, signal, to }, (result) => {
      if (result.ok) signalled += 1;
      else if (result.error.code !== 'NOT_RUNNING') silent += 1;
      if (--open === 0) answer();
    });
}
