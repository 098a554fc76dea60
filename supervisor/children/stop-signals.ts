/** What ends a supervisor: a signal, or an exception of ours. */

import type { Terminal } from '../../cli/up/terminal.ts';
import { Systemd } from '../boot/systemd.ts';
import { KEEP_TASKS_SIGNAL, type TasksAtStop } from '../cluster.ts';

/** One Ctrl-C may arrive twice: from the terminal, and passed on by npm. */
const SAME_SIGNAL_MS = 500;

/** `asked` is told of the first signal; a second one ends the process. */
export function onStopSignal(terminal: Terminal, asked: (tasks: TasksAtStop) => void): void {
  let askedMs: number | undefined;
  const receive = (signal: NodeJS.Signals) => {
    if (askedMs === undefined) {
      askedMs = performance.now();
      terminal.line();
      asked(tasksAt(signal));
    } else if (performance.now() - askedMs > SAME_SIGNAL_MS) {
      terminal.problem('not waiting any longer: what is left is ended at the next start');
      process.exit(130);
    }
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', KEEP_TASKS_SIGNAL] as const)
    process.on(signal, receive);
}

function tasksAt(signal: NodeJS.Signals): TasksAtStop {
  if (signal !== KEEP_TASKS_SIGNAL) return 'tasksEnd';
  // What is left running at a shutdown is terminated, and would count as failed.
  return new Systemd().isStopping() ? 'tasksStartAgain' : 'tasksGoOn';
}

/** Of every exception that nobody has caught. */
export function onUncaught(broken: (error: Error) => void): void {
  for (const event of ['uncaughtException', 'unhandledRejection'] as const)
    process.on(event, broken);
}
