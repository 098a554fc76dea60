/** Handles the events that stop a supervisor: signals and uncaught exceptions. */

import { isHostStopping } from '#runtime/basics/host-state.ts';
import type { ShutdownFollower } from './children/instance-shutdown.ts';
import type { Reporter } from './core/reporter.ts';
import { KEEP_TASKS_SIGNAL, type TaskStopPolicy } from './core/stop-policy.ts';

/**
 * One Ctrl-C can arrive twice: from the terminal, and forwarded by npm. systemd ends a login session
 * with SIGTERM and SIGHUP together.
 */
const SAME_SIGNAL_MS = 500;

/**
 * Calls `onStop` for the first signal. While tasks stop, a second Ctrl-C hurries them, and other
 * signals, such as that of a second `mesozoo down`, change nothing. Otherwise a second signal exits
 * the process immediately.
 */
export function onStopSignal(
  reporter: Reporter,
  follower: ShutdownFollower,
  onStop: (tasks: TaskStopPolicy) => void,
): void {
  let firstSignalMs: number | undefined;
  const handleSignal = (signal: NodeJS.Signals) => {
    if (firstSignalMs === undefined) {
      const tasks = chooseTaskPolicy(signal);
      firstSignalMs = performance.now();
      reporter.line();
      onStop(tasks);
    } else if (performance.now() - firstSignalMs > SAME_SIGNAL_MS) {
      if (follower.isWaiting && signal !== 'SIGINT') return;
      if (follower.isWaiting && !follower.isHurried) {
        firstSignalMs = performance.now();
        follower.hurry();
        return;
      }
      reporter.error('exiting without waiting; the next start stops the remaining processes');
      process.exit(130);
    }
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', KEEP_TASKS_SIGNAL] as const)
    process.on(signal, handleSignal);
}

function chooseTaskPolicy(signal: NodeJS.Signals): TaskStopPolicy {
  // The unit sends the same signal for its restart and for the host's shutdown.
  return signal === KEEP_TASKS_SIGNAL && !isHostStopping() ? 'keepTasks' : 'requeueTasks';
}

/** Calls `onError` for every uncaught exception and unhandled rejection. */
export function onUncaught(onError: (error: Error) => void): void {
  for (const event of ['uncaughtException', 'unhandledRejection'] as const)
    process.on(event, onError);
}
