/** Lists the steps of jobs, from their reports, as rows for sacct, `squeue --steps` and sstat. */
import { MesozooError } from '#protocol/core/errors.ts';
import { fromWaitStatus } from '#protocol/mesos/wait-status.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { AttemptView, RankView } from '#protocol/tasks/task-views.ts';
import { getSignalName } from '#runtime/agent/linux/signals.ts';
import { decodeReplyData } from '../../format/reply-bytes.ts';
import { failUsage, requestTask, type SlurmContext } from '../command.ts';
import { Job, type JobState } from '../job.ts';
import { findJobs, parseJobId } from '../jobs.ts';
import { isOpen, parseReport, type StepRecord, type StepReport } from './report.ts';

const REQUESTS_AT_ONCE = 32;

interface StepFacts {
  readonly name: string;
  readonly tasks: number;
  readonly state: JobState;
  /** Indices among the job's nodes. */
  readonly nodes: readonly number[];
  readonly limitSeconds?: number | undefined;
  /** What differs from the job's attempt. */
  readonly attempt: Partial<AttemptView>;
}

/** A step, presented as a job of its own, so that the fields of jobs apply to it. */
export class JobStep extends Job {
  readonly job: Job;
  readonly step: number | 'batch';
  readonly nodeIndices: readonly number[];
  /** Undefined if the step is the job's own process. */
  readonly record: StepRecord | undefined;

  constructor(job: Job, step: number | 'batch', facts: StepFacts, record?: StepRecord) {
    const { task } = job;
    const ranks = job.attempt!.ranks?.filter((_, node) => facts.nodes.includes(node));
    const attempt = { ...job.attempt!, ranks, ...facts.attempt };
    const own = { 'slurm.name': facts.name, 'slurm.ntasks': String(facts.tasks) };
    const labels = { ...task.request.labels, ...own };
    const request = { ...task.request, labels, timeoutSeconds: facts.limitSeconds };
    const endedAtMs = attempt.endedAtMs ?? task.endedAtMs;
    super({ ...task, request, attempt, endedAtMs }, job.elements, facts.state, job.array);
    this.job = job;
    this.step = step;
    this.nodeIndices = facts.nodes;
    this.record = record;
  }

  override get id(): string {
    return `${this.job.id}.${this.step}`;
  }
}

/** Splits at commas outside of brackets. */
export function splitIds(words: readonly string[]): string[] {
  return words.join().match(/(?:\[[^\]]*\]|[^,\s])+/g) ?? [];
}

export const isStepId = (id: string) => id.includes('.');

/** Splits `12.3` or `12.batch`; `12` has no step. Throws BAD_ARGUMENT. */
export function parseStepId(text: string): { job: string; step: string | undefined } {
  const [, job, step] =
    /^([^.]+)(?:\.(\d+|batch|extern|interactive))?$/.exec(text) ??
    failUsage(`Invalid step id "${text}": expected 12.0 or 12.batch`);
  return { job: job!, step };
}

/** Whether the id is the job's own or that of its array. */
export function isNamedBy({ id, rawId, task }: Job, given: string): boolean {
  return [id, rawId, task.number].map(String).includes(given);
}

/** Returns the running steps that the ids name. A job's id stands for all of its steps. */
export async function findRunningSteps(
  call: SlurmContext,
  ids: readonly string[],
): Promise<JobStep[]> {
  const found: JobStep[] = [];
  for (const { job, step } of ids.map(parseStepId)) {
    const steps = await listRunningSteps(call, await findJobs(call, { ids: [parseJobId(job)] }));
    found.push(...steps.filter((each) => (step ?? String(each.step)) === String(each.step)));
  }
  return found;
}

export async function listRunningSteps(
  call: SlurmContext,
  jobs: readonly Job[],
): Promise<JobStep[]> {
  const reports = await readReports(call, jobs);
  return jobs.flatMap((job, at) => listSteps(job, reports[at]!)).filter((step) => !step.hasEnded);
}

/** Returns the report of each job. That of a running job comes from its agent. */
export async function readReports(call: SlurmContext, jobs: readonly Job[]): Promise<StepReport[]> {
  const read = async (job: Job) => {
    const { attempt, task } = job;
    // We need not ask an agent: a pending job has no report, that of an ended attempt is stored
    // with it, and a task that no Slurm command has submitted has no kind and no steps.
    if (attempt === undefined || attempt.endedAtMs !== undefined || !job.label('kind'))
      return parseReport(attempt?.report);
    try {
      const reply = await requestTask(call, 'task.output', {
        taskId: task.taskId,
        stream: 'report',
      });
      return parseReport(Buffer.from(decodeReplyData(reply)).toString());
    } catch (error) {
      // The agent is away, or does not know the job yet.
      if (!(error instanceof MesozooError && /^(NO_OUTPUT|TIMEOUT)$/.test(error.code))) throw error;
      return parseReport(undefined);
    }
  };
  const reports: StepReport[] = [];
  while (reports.length < jobs.length) {
    const some = jobs.slice(reports.length, reports.length + REQUESTS_AT_ONCE);
    reports.push(...(await Promise.all(some.map(read))));
  }
  return reports;
}

/** The batch step comes first. A job that has not started has no steps. */
export function listSteps(job: Job, { steps }: StepReport): JobStep[] {
  if (job.attempt === undefined) return [];
  const kind = job.label('kind');
  const hasOwnStep = kind === 'batch' || kind === 'command';
  return [
    ...(hasOwnStep ? [toOwnStep(job, kind === 'batch' ? 'batch' : 0, steps)] : []),
    ...steps.map((record) => toRecordedStep(job, record)),
  ];
}

/** The highest exit code of the steps of an ended job, as `CODE:SIGNAL`. */
export function getDerivedExitCode(job: Job): string {
  if (job.label('kind') === 'command') return job.exitCode;
  const { exitCode, signalNumber } = fromWaitStatus(parseReport(job.attempt?.report).status);
  return `${exitCode}:${signalNumber}`;
}

/** The job's own process. Its usage is that of the first node, without the steps' CPU time. */
function toOwnStep(job: Job, step: 'batch' | 0, records: readonly StepRecord[]): JobStep {
  const first: AttemptView | RankView = job.attempt!.ranks?.[0] ?? job.attempt!;
  const { resources, used } = first;
  const stepsMs = records.reduce(
    (sum, record) => sum + (record.userMs + record.systemMs) * getShareOfFirstNode(record),
    0,
  );
  const cpuSeconds = Math.max(0, (used?.cpuSeconds ?? 0) - stepsMs / 1000);
  return new JobStep(job, step, {
    name: step === 'batch' ? step : job.name,
    tasks: 1,
    state: toOwnStepState(job, first),
    nodes: [0],
    attempt: { resources, used: used && { ...used, cpuSeconds } },
  });
}

function toOwnStepState(
  { state, hasEnded }: Job,
  { exitCode, signal }: AttemptView | RankView,
): JobState {
  if (!hasEnded) return 'RUNNING';
  if (state === 'COMPLETED' || state === 'OUT_OF_MEMORY') return state;
  if (signal !== undefined) return 'CANCELLED';
  // The run may have ended by itself before it was requeued.
  if (state === 'REQUEUED' && exitCode !== undefined)
    return exitCode === 0 ? 'COMPLETED' : 'FAILED';
  return state === 'FAILED' ? state : 'CANCELLED';
}

function getShareOfFirstNode({ nodes }: StepRecord): number {
  const indices = parseIndices(nodes);
  return indices?.at(0) === 0 ? 1 / indices.count : 0;
}

function toRecordedStep(job: Job, record: StepRecord): JobStep {
  const { id, name, tasks, cpus, gpus, startSeconds } = record;
  const attempt = job.attempt!;
  const indices = parseIndices(record.nodes);
  const nodes = [...(attempt.ranks ?? [attempt]).keys()].filter(
    (node) => indices?.positionOf(node) !== undefined,
  );
  const mem = record.memMiB || (job.total('mem') * nodes.length) / (attempt.ranks?.length ?? 1);
  const end = getStepEnd(job, record);
  const facts = {
    name,
    tasks,
    nodes,
    state: toStepState(job, record, end.signal),
    limitSeconds: record.limitSeconds || undefined,
    attempt: {
      ...end,
      suspendedMs: sumSuspendedSeconds(attempt, record) * 1000,
      suspendedAtMs: isOpen(record) ? attempt.suspendedAtMs : undefined,
      startedAtMs: startSeconds * 1000,
      resources: { ...attempt.resources, cpus, gpus, mem },
      used: {
        cpuSeconds: (record.userMs + record.systemMs) / 1000,
        memMiB: record.maxKiB / 1024 || undefined,
      },
    },
  };
  return new JobStep(job, id, facts, record);
}

function getStepEnd(job: Job, record: StepRecord): Partial<AttemptView> {
  // A step without a recorded end was killed with its job.
  if (isOpen(record)) return { exitCode: 0, signal: job.hasEnded ? 'SIGKILL' : undefined };
  const { exitCode, signalNumber } = fromWaitStatus(record.status);
  const endedAtMs = (record.startSeconds + record.elapsedSeconds) * 1000;
  return { exitCode, signal: getSignalName(signalNumber), endedAtMs };
}

/** The part of the job's past suspensions that fell into the step, whose times are whole seconds. */
function sumSuspendedSeconds({ suspensions = [] }: AttemptView, record: StepRecord): number {
  const { startSeconds, elapsedSeconds } = record;
  const endSeconds = isOpen(record) ? Number.POSITIVE_INFINITY : startSeconds + elapsedSeconds;
  const clamp = (atMs: number) =>
    Math.min(Math.max(Math.floor(atMs / 1000), startSeconds), endSeconds);
  return suspensions.reduce((sum, [fromMs, untilMs]) => sum + clamp(untilMs) - clamp(fromMs), 0);
}

function toStepState(job: Job, record: StepRecord, signal: string | undefined): JobState {
  if (isOpen(record) && !job.hasEnded) return 'RUNNING';
  if (record.timedOut) return 'TIMEOUT';
  if (signal === 'SIGKILL' && job.state === 'OUT_OF_MEMORY') return job.state;
  if (signal !== undefined) return 'CANCELLED';
  return record.status === 0 ? 'COMPLETED' : 'FAILED';
}
