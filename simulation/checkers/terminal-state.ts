/** Validates a task's reported terminal state against the processes that really ran. */
import type { VirtualProcess } from '../processes/processes.ts';

export interface ReportedEnd {
  readonly state: string | undefined;
  readonly reason: string | undefined;
  readonly exitCode: number | undefined;
  /** A kill was requested, or the task's timeout may have expired. */
  readonly mayBeKilled: boolean;
}

/** Returns why the reported state is impossible, or undefined if it is possible. */
export function validateTerminalState(
  { state, reason, exitCode, mayBeKilled }: ReportedEnd,
  runs: readonly VirtualProcess[],
): string | undefined {
  const exited = (code: number) =>
    runs.some((run) => run.end?.kind === 'exited' && run.end.exitCode === code);
  switch (state) {
    case 'TASK_FINISHED':
      return exited(0) ? undefined : 'is finished, but none of its processes exited with 0';
    case 'TASK_FAILED':
      // A task that timed out may have exited with any code while it was being killed.
      if (exitCode === undefined || reason !== 'REASON_COMMAND_EXITED') return undefined;
      return exited(exitCode) && exitCode !== 0
        ? undefined
        : `failed with exit code ${exitCode}, but none of its processes exited with that code`;
    case 'TASK_KILLED':
      return mayBeKilled ? undefined : 'was killed without a kill request';
    default:
      return undefined;
  }
}
