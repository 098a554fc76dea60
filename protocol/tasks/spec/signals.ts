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
 * `all`: every process of the task. `command`: its main process. `steps`: the processes that have
 * STEP_VARIABLE.
 */
export const signalTargets = ['all', 'command', 'steps'] as const;
export type SignalTarget = (typeof signalTargets)[number];

/** Set by `srun` in the environment of job steps, to distinguish them from the batch script. */
export const STEP_VARIABLE = 'MESOZOO_STEP';
