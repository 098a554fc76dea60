/** Waits for an array that was submitted here: what each element has written as it ends, and how many did not finish. */

import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import { causeInWords, howItEnded } from '../../../protocol/tasks/text/end-words.ts';
import type { Context } from '../../core/context.ts';
import { exitCodeOfSignal, exitCodes } from '../../core/exit-codes.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { followTask } from '../stream.ts';
import { ArrayOutput } from './output.ts';

/** 0 where all elements have finished, and none of their output was dropped. The first Ctrl-C kills them, a second one leaves them. */
export async function stayWithArray(context: Context, taskId: string): Promise<number> {
  const { connection } = context;
  const output = new ArrayOutput(connection, taskId, (stream, bytes) => {
    if (context.json || stream === 'stderr') context.stderr.write(bytes);
    else context.print(bytes);
  });
  let leave: (() => void) | undefined;
  const left = new Promise<undefined>((resolve) => {
    leave = () => resolve(undefined);
  });
  let asked = 0;
  const interrupts = context.onInterrupt(() => {
    asked += 1;
    if (asked > 1) {
      context.note(`mesozoo: ${taskId} goes on; mesozoo ps --array ${taskId}`);
      leave?.();
      return;
    }
    context.note(`mesozoo: killing ${taskId}; Ctrl-C again leaves it`);
    connection
      .ask(connection.subjects.task('kill'), { taskId }, { repeatable: true })
      .catch((error: Error) => context.note(`mesozoo: ${error.message}`));
  });
  try {
    const following = followTask(connection, taskId, { streams: [], untilEnd: true }, {});
    following.catch(() => undefined); // told by the race, unless it was left
    const task = await Promise.race([following, left]);
    if (task === undefined) return exitCodeOfSignal('SIGINT');
    const elements = await output.finish(task);
    if (!context.json)
      for (const line of causesOf(elements)) context.note(`mesozoo: ${foreignText(line)}`);
    tell(context, task);
    return task.state === 'TASK_FINISHED' && !output.hasGaps ? exitCodes.ok : exitCodes.failed;
  } finally {
    interrupts.stop();
    output.stop();
  }
}

/** One line for each reason: an element that a limit has ended, or that never started, has said nothing itself. */
export function causesOf(elements: readonly TaskView[]): string[] {
  const silent = elements.filter((element) => causeInWords(element) !== undefined);
  return Array.from(Map.groupBy(silent, ({ reason }) => reason).values(), ([first, ...others]) => {
    const more = others.length === 0 ? '' : ` (and ${others.length} more)`;
    return `${first!.taskId}${more}: ${causeInWords(first!)}`;
  });
}

function tell(context: Context, task: TaskView): void {
  if (context.json) context.printJson(task);
  else if (task.state !== 'TASK_FINISHED')
    context.note(`mesozoo: ${task.name} ${task.taskId} ${task.state}: ${howItEnded(task)}`);
}
