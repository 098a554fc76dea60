/** `mesozoo service run`: one command with the settings of a service. */
import type { Context } from '../core/context.ts';
import { signalToExitCode } from '../core/exit-codes.ts';
import { runSession } from '../tasks/attached/session.ts';
import { reportTaskEnd, taskToExitCode } from '../tasks/task-end.ts';

/**
 * Returns the command's exit code. The command ends with this process, as with `submit
 * --kill-on-exit`: a signal is passed on, and after SIGHUP or SIGKILL its lease expires.
 */
export async function runOnce(context: Context, name: string, argv: string[]): Promise<number> {
  // Loaded lazily: the session client would slow down every other `service` command.
  const { withLease } = await import('../tasks/lease.ts');
  return withLease(context.connection, async (lease) => {
    // The request is not repeated after a timeout, which would run the command twice.
    const submitted = await context.connection.call('service.run', { name, argv, lease });
    const task = await runSession(context, submitted, { ranks: [0], killsOnExit: true });
    if (task === 'detached') return signalToExitCode('SIGINT');
    if (context.json) context.printJson(task);
    else if (task.state !== 'TASK_FINISHED') reportTaskEnd(context, task);
    return taskToExitCode(task);
  });
}
