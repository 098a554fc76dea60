/** The lines that tell the reader of an output file why its task ended. Tools search for Slurm's words. */
import type { EndCauses } from '#actors/ports/task-files.ts';
import type { OutputFiles } from '#protocol/tasks/spec/task-info.ts';

const suffixes: Readonly<Record<NonNullable<EndCauses['stop']>, string>> = {
  request: '',
  timeLimit: ' DUE TO TIME LIMIT',
  nodeFailure: ' DUE TO NODE FAILURE',
  requeue: ' DUE TO JOB REQUEUE',
  preemption: ' DUE TO PREEMPTION',
};

/** A file system that hangs must not keep a cancelled task alive. */
const TIMEOUT_MS = 10_000;
/** An agent that stops must report the end before it exits, or the task is not requeued. */
const SHUTDOWN_TIMEOUT_MS = 2_000;

export function getEndReportTimeoutMs({ stop }: EndCauses): number {
  return stop === 'nodeFailure' ? SHUTDOWN_TIMEOUT_MS : TIMEOUT_MS;
}

export function formatEndReport(
  { number, hostname }: NonNullable<OutputFiles['endReport']>,
  { stop, isOom }: EndCauses,
): string {
  const now = new Date();
  const localTime = new Date(+now - now.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
  return [
    stop && `*** JOB ${number} ON ${hostname} CANCELLED AT ${localTime}${suffixes[stop]} ***`,
    isOom &&
      `Detected 1 oom-kill event(s) in StepId=${number}.batch. Some of your processes may have been killed by the cgroup out-of-memory handler.`,
  ]
    .flatMap((line) => (line ? `slurmstepd: error: ${line}\n` : []))
    .join('');
}
