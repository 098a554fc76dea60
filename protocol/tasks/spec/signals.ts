/**
 * The signals that can be sent to a task. They are identified by name, because numbers differ
 * between platforms.
 */
export const taskSignals = [
  ...['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGABRT', 'SIGKILL', 'SIGUSR1', 'SIGUSR2', 'SIGPIPE'],
  ...['SIGALRM', 'SIGTERM', 'SIGCONT', 'SIGSTOP', 'SIGTSTP', 'SIGTTIN', 'SIGTTOU', 'SIGURG'],
  ...['SIGXCPU', 'SIGWINCH'],
] as const;
export type TaskSignal = (typeof taskSignals)[number];

/**
 * `all`: every process of the task. `command`: its main process. `steps`: the tasks of its `srun`
 * steps. A number: those of that step. Without a target, the topmost processes that handle the signal.
 */
export const signalTargets = ['all', 'command', 'steps'] as const;
export type SignalTarget = (typeof signalTargets)[number] | number;

/** Set by `srun` in the environment of job steps, to distinguish them from the batch script. */
export const STEP_VARIABLE = 'MESOZOO_STEP';

/** Whether a process with this /proc/PID/environ belongs to the step `to`, or to any step. */
export function isInStep(environment: string | undefined, to: 'steps' | number): boolean {
  return `\0${environment}`.includes(`\0${STEP_VARIABLE}=${to === 'steps' ? '' : `${to}\0`}`);
}
