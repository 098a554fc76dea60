/** Which jobs sacct(1) shows. The rules for times are under "DEFAULT TIME WINDOW" in its manual. */
import { failUsage } from '../command.ts';
import { Options, type Reader } from '../getopt.ts';
import { createJobFilter, type Job, parseStates } from '../job.ts';
import { countRange, createTimeReader, formatSlurmTime, limitSeconds } from '../values.ts';
import { getAllocatedCpus } from './accounting-fields.ts';
import { getEligibleMs, getUnixAccount } from './job-values.ts';

export interface TimeWindow {
  readonly fromMs: number;
  /** Infinite for "now", because the cluster's clock may be ahead of the local one. */
  readonly untilMs: number;
}

const pastTime = createTimeReader('past');
/** A time of day without a date is today's, even if it is still to come. */
const time: Reader<number> = {
  expected: pastTime.expected,
  read: (text) => pastTime.read(`today ${text}`) ?? pastTime.read(text),
};

/** Throws BAD_ARGUMENT. */
export function readTimeWindow(options: Options): TimeWindow {
  const startMs = options.read('starttime', time);
  const endMs = options.get('endtime') === 'now' ? Infinity : options.read('endtime', time);
  const hasStates = options.has('state');
  const defaultStartMs = hasStates ? Date.now() : new Date().setHours(0, 0, 0, 0);
  const fromMs = startMs ?? (options.has('jobs') ? 0 : defaultStartMs);
  const untilMs = endMs ?? (hasStates ? startMs : undefined) ?? Infinity;
  if (fromMs > untilMs)
    failUsage(
      `Start time (${formatSlurmTime(fromMs)}) requested is after end time (${formatSlurmTime(untilMs)}).`,
    );
  return { fromMs, untilMs };
}

/** `me` is the calling user. Throws BAD_ARGUMENT. */
export function createAccountingFilter(
  options: Options,
  window: TimeWindow,
): (job: Job, me: string) => boolean {
  const matches = createJobFilter(new Options(options.all.filter(({ name }) => name !== 'state')));
  const states = options.list('state')?.flatMap(parseStates);
  const [nodes, cpus] = [options.read('nnodes', countRange), options.read('ncpus', countRange)];
  const min = options.read('timelimit-min', limitSeconds);
  const limits =
    min === undefined
      ? undefined
      : { min, max: options.read('timelimit-max', limitSeconds) ?? min };
  const [groups, wckeys, reasons] = [
    options.list('gid', 'group'),
    options.list('wckeys'),
    options.list('reason'),
  ];
  const constraints = options.list('constraints');
  const isIn = (range: typeof nodes, value = -1) =>
    range && range.min <= value && value <= range.max;
  return (job, me) =>
    ![
      matches(job, me),
      // No job has an association or a scheduler's flag.
      !options.last('associations', 'flags'),
      states?.some((state) => wasInState(job, state, window)) ??
        (options.has('jobs') ? job.task.submittedAtMs <= window.untilMs : wasEligible(job, window)),
      isIn(nodes, job.agents.length),
      isIn(cpus, job.attempt && getAllocatedCpus(job)),
      isIn(limits, job.task.request.timeoutSeconds),
      groups?.some((group) =>
        [getUnixAccount(job).group, String(getUnixAccount(job).gid)].includes(group),
      ),
      wckeys?.includes(job.label('wckey') ?? ''),
      reasons?.includes(job.reason),
      constraints?.every((feature) => job.label('constraint')?.split(/[&,|]/).includes(feature)),
    ].includes(false);
}

function wasEligible(job: Job, { untilMs }: TimeWindow): boolean {
  const eligibleMs = getEligibleMs(job);
  const isDue = job.state !== 'PENDING' || (job.task.request.beginAtMs ?? 0) <= Date.now();
  return eligibleMs !== undefined && eligibleMs <= untilMs && (isDue || untilMs < Infinity);
}

function wasInState(job: Job, state: string, window: TimeWindow): boolean {
  const { startMs, endMs = Infinity } = job;
  const { fromMs, untilMs } = window;
  if (state === 'PENDING') return wasEligible(job, window) && (startMs ?? endMs) >= fromMs;
  if (state === 'RUNNING') return startMs !== undefined && startMs <= untilMs && endMs >= fromMs;
  return job.state === state && endMs >= fromMs && (job.endMs ?? 0) <= untilMs;
}
