/** `mesozoo service run`: one command with the settings of a service. */
import type { Context } from '../core/context.ts';
import { followTask } from '../tasks/stream.ts';
import { reportTaskEnd, taskToExitCode } from '../tasks/task-end.ts';
import { runUntilInterrupt } from './requests.ts';

/** Returns the command's exit code. At Ctrl-C the command goes on, as a deployment does. */
export async function runOnce(context: Context, name: string, argv: string[]): Promise<number> {
  // The request is not repeated after a timeout, which would run the command twice.
  const { taskId } = await context.connection.call('service.run', { name, argv });
  const notice = `the command continues; to end it, run: mesozoo kill ${taskId}`;
  return runUntilInterrupt(context, notice, async (signal) => {
    const task = await followTask(
      context.connection,
      taskId,
      {
        streams: context.json ? [] : ['stdout', 'stderr'],
        untilEnd: true,
        waitsForOutput: true,
        signal,
      },
      { output: (stream, bytes) => context[stream].write(bytes) },
    );
    if (context.json) context.printJson(task);
    else if (task.state !== 'TASK_FINISHED') reportTaskEnd(context, task);
    return taskToExitCode(task);
  });
}
