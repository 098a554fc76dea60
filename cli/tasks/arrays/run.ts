/**
 * Waits for an array that `submit` has created, prints each element's output, and reports failures.
 */

import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatCause } from '#protocol/tasks/text/format-result.ts';
import { formatTaskNumber, type TaskRef } from '#protocol/tasks/text/task-label.ts';
import { type Context, waitForReader } from '../../core/context.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { sanitize } from '../../format/sanitize.ts';
import { followTask } from '../stream.ts';
import { reportTaskEnd } from '../task-end.ts';
import { ArrayOutput } from './output.ts';

/**
 * Resolves with 0 if all elements finished and no output was dropped. The first Ctrl-C kills the
 * array; the second detaches. `fetchResults` resolves with false if it has reported a failure.
 */
export async function waitForArray(
  context: Context,
  array: TaskRef,
  fetchResults?: (array: TaskView) => Promise<boolean> | undefined,
): Promise<number> {
  const { connection } = context;
  const { taskId } = array;
  const number = formatTaskNumber(array);
  const output = new ArrayOutput(connection, array, {
    output: (stream, bytes) => {
      if (context.json || stream === 'stderr') context.stderr.write(bytes);
      else context.print(bytes);
    },
    waitForReader: () => waitForReader(context),
  });
  let detach: (() => void) | undefined;
  const detached = new Promise<undefined>((resolve) => {
    detach = () => resolve(undefined);
  });
  let interruptCount = 0;
  const interrupts = context.onInterrupt(() => {
    interruptCount += 1;
    if (interruptCount > 1) {
      context.report(`mesozoo: task ${number} keeps running; see: mesozoo ps ${number}`);
      detach?.();
      return;
    }
    context.report(`mesozoo: killing task ${number}; press Ctrl-C again to detach`);
    connection
      .call('task.kill', { taskId })
      .catch((error: Error) => context.report(`mesozoo: ${error.message}`));
  });
  try {
    const following = followTask(connection, taskId, { streams: [], untilEnd: true }, {});
    following.catch(() => undefined); // reported through the race below, unless the user has detached
    const task = await Promise.race([following, detached]);
    if (task === undefined) return signalToExitCode('SIGINT');
    const elements = await output.finish(task);
    if (!context.json)
      for (const line of formatFailureCauses(elements))
        context.report(`mesozoo: ${sanitize(line)}`);
    reportResult(context, task);
    interrupts.stop();
    const isWhole = ((await fetchResults?.(task)) ?? true) && !output.hasGaps;
    return task.state === 'TASK_FINISHED' && isWhole ? exitCodes.ok : exitCodes.failed;
  } finally {
    interrupts.stop();
    output.stop();
  }
}

/**
 * Returns one line per failure reason. An element that hit a limit or never started has no output
 * that explains why.
 */
export function formatFailureCauses(elements: readonly TaskView[]): string[] {
  const silent = elements.filter((element) => formatCause(element) !== undefined);
  return Array.from(Map.groupBy(silent, ({ reason }) => reason).values(), ([first, ...others]) => {
    const more = others.length === 0 ? '' : ` (and ${others.length} more)`;
    return `task ${formatTaskNumber(first!)}${more}: ${formatCause(first!)}`;
  });
}

function reportResult(context: Context, task: TaskView): void {
  if (context.json) context.printJson(task);
  else if (task.state !== 'TASK_FINISHED') reportTaskEnd(context, task);
}
