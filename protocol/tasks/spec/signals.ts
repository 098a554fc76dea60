/** Signals for a running task: by name, since their numbers differ between machines. */
export const taskSignals = [
  ...['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGABRT', 'SIGKILL', 'SIGUSR1', 'SIGUSR2', 'SIGPIPE'],
  ...['SIGALRM', 'SIGTERM', 'SIGCONT', 'SIGSTOP', 'SIGTSTP', 'SIGTTIN', 'SIGTTOU', 'SIGURG'],
  ...['SIGXCPU', 'SIGWINCH'],
] as const;
export type TaskSignal = (typeof taskSignals)[number];

/** All processes of the task; the one that was started as its command; or those that have STEP_VARIABLE. */
export const signalTargets = ['all', 'command', 'steps'] as const;
export type SignalTarget = (typeof signalTargets)[number];

/** In the environment of the processes that do a task's work, as against the script that starts them: `srun` sets it. */
export const STEP_VARIABLE = 'MESOZOO_STEP';
