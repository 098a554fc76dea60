/** sacct(1): accounting for active and ended jobs. Each job's row is followed by those of its steps. */
import { waitForFlush } from '../../core/context.ts';
import {
  failUsage,
  NO_DEBUG_OUTPUT,
  NO_FEDERATION,
  type SlurmCommand,
  type SlurmContext,
} from '../command.ts';
import { createAccountingFields, laterAccountingFields } from '../fields/accounting-fields.ts';
import {
  createAccountingFilter,
  readTimeWindow,
  type TimeWindow,
} from '../fields/accounting-filter.ts';
import {
  DOCUMENT_OPTIONS,
  describeAccountedJob,
  formatDocument,
  wantsDocument,
} from '../fields/documents.ts';
import { ACCOUNTING_OPTIONS, createAccountingTable } from '../formats.ts';
import type { Options } from '../getopt.ts';
import { Job, readOwners } from '../job.ts';
import { findJobBatches, parseJobIds } from '../jobs.ts';
import {
  isNamedBy,
  type JobStep,
  listSteps,
  parseStepId,
  readReports,
  splitIds,
} from '../records/job-steps.ts';
import { explainWaiting } from '../waiting.ts';

/** `--state` compares the times of an agent's clock, by which a job may start before its submission. */
const CLOCK_SKEW_MS_MAX = 86_400_000;

const formats: Readonly<Record<string, string>> = {
  usual: 'JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode',
  brief: 'JobID,State,ExitCode',
  long: `JobID,JobIDRaw,JobName,Partition,MaxVMSize,MaxVMSizeNode,MaxVMSizeTask,AveVMSize,MaxRSS,MaxRSSNode,MaxRSSTask,
    AveRSS,MaxPages,MaxPagesNode,MaxPagesTask,AvePages,MinCPU,MinCPUNode,MinCPUTask,AveCPU,NTasks,AllocCPUS,Elapsed,
    State,ExitCode,AveCPUFreq,ReqCPUFreqMin,ReqCPUFreqMax,ReqCPUFreqGov,ReqMem,ConsumedEnergy,MaxDiskRead,
    MaxDiskReadNode,MaxDiskReadTask,AveDiskRead,MaxDiskWrite,MaxDiskWriteNode,MaxDiskWriteTask,AveDiskWrite,ReqTRES,
    AllocTRES,TRESUsageInAve,TRESUsageInMax,TRESUsageInMaxNode,TRESUsageInMaxTask,TRESUsageInMin,TRESUsageInMinNode,
    TRESUsageInMinTask,TRESUsageInTot,TRESUsageOutMax,TRESUsageOutMaxNode,TRESUsageOutMaxTask,TRESUsageOutAve,
    TRESUsageOutTot`,
};

export const sacct: SlurmCommand = {
  usage: 'sacct [OPTIONS]',
  options: `${ACCOUNTING_OPTIONS} A|accounts= X|allocations array x|associations= B|batch-script b|brief
    c|completion C|constraints= delimiter= D|duplicates E|endtime= env-vars f|file= F|flags= o|format= fields= g|gid=
    group= e|helpformat j|jobs= l|long name= I|ncpus= i|nnodes= noconvert N|nodelist= r|partition= q|qos= R|reason=
    S|starttime= s|state= K|timelimit-max= k|timelimit-min= T|truncate u|user= uid= units= W|wckeys= ${DOCUMENT_OPTIONS} M|clusters=`,
  ignored: {
    'L|allclusters federation local': NO_FEDERATION,
    'a|allusers': 'the jobs of all users are listed, unless --user selects some',
    'v|verbose': NO_DEBUG_OUTPUT,
    'whole-hetjob?': 'there are no heterogeneous jobs',
  },
  async run(call, options, operands) {
    if (operands.length > 0)
      failUsage(`Unknown arguments: ${operands.join(' ')}; select jobs with -j`);
    if (options.last('completion', 'file'))
      failUsage('Slurm job completion is disabled; without -c and -f, sacct shows the same jobs');
    if (options.has('helpformat')) return call.print(formatFieldNames(options));
    const { cluster } = await call.connect();
    const fields = createAccountingFields(options, cluster);
    const requested = listRequestedFields(call, options).flatMap((word) =>
      /^all$/i.test(word) ? Object.keys(fields) : [word],
    );
    const table = createAccountingTable(
      { ...fields, ...laterAccountingFields },
      requested,
      options,
    );
    const described: ReturnType<typeof describeAccountedJob>[] = [];
    for await (const jobs of selectJobs(call, options, requested)) {
      // These options need `--jobs`, whose jobs come in one batch.
      if (options.last('batch-script', 'env-vars'))
        return call.print(formatStoredTexts(options, jobs));
      const steps = options.has('allocations') ? undefined : await findSteps(call, jobs);
      if (wantsDocument(options))
        for (const [at, job] of jobs.entries())
          described.push(describeAccountedJob(job, cluster, steps?.[at]));
      else call.print(table(steps ? selectRows(options, jobs, steps) : jobs));
      await waitForFlush(call.platform.stdout);
    }
    if (wantsDocument(options))
      call.print(await formatDocument(options, 'database', { jobs: described }));
  },
};

/** The fields of `--format` come before those of `--brief` or `--long`. */
function listRequestedFields({ platform: { env } }: SlurmContext, options: Options): string[] {
  const chosen = options.list('format', 'fields');
  const preset = formats[options.last('brief', 'long')?.name ?? ''];
  const added = preset ?? (chosen ? '' : env.SACCT_FORMAT || formats.usual!);
  return [...(chosen ?? []), ...(added.match(/[^,\s]+/g) ?? [])];
}

/** Yields the jobs in batches, because a window may have a million. */
async function* selectJobs(
  call: SlurmContext,
  options: Options,
  requested: readonly string[],
): AsyncGenerator<Job[]> {
  const window = readTimeWindow(options);
  const matches = createAccountingFilter(options, window);
  const named = options.has('jobs') ? listNamed(options) : undefined;
  const query = {
    ids: named && parseJobIds(named.map(({ job }) => job)),
    names: options.list('name'),
    sinceMs: window.fromMs,
    // JobIDRaw is never a range: Snakemake looks up each element.
    expandsArrays: options.has('array') || requested.some((word) => /^jobidraw/i.test(word)),
  };
  const { owner } = await call.connect();
  const untilMs = window.untilMs + (options.has('state') ? CLOCK_SKEW_MS_MAX : 0);
  const hints = { owners: readOwners(options)(owner), ...(untilMs < Infinity && { untilMs }) };
  for await (const found of findJobBatches(call, query, hints)) {
    const jobs = found.flatMap((job) => [
      ...(options.has('duplicates') ? listEarlierRuns(job) : []),
      toAccountingJob(job),
    ]);
    if (
      wantsDocument(options) ||
      options.has('reason') ||
      requested.some((word) => /^rea/i.test(word))
    )
      await explainWaiting(call, jobs);
    const selected = jobs.filter((job) => matches(job, owner));
    yield options.has('truncate') ? selected.map((job) => truncate(job, window)) : selected;
  }
}

function listNamed(options: Options): ReturnType<typeof parseStepId>[] {
  return splitIds(options.list('jobs') ?? []).map(parseStepId);
}

/** Returns the steps of each job. */
async function findSteps(call: SlurmContext, jobs: readonly Job[]): Promise<JobStep[][]> {
  const reports = await readReports(call, jobs);
  return jobs.map((job, at) => {
    const { count, steps } = reports[at]!;
    // The command of a plain `srun` job is counted as step 0, but has no record of its own.
    const missing = count - steps.length - Number(count > 0 && job.label('kind') === 'command');
    if (missing > 0)
      call.report(`warning: ${missing} of the ${count} steps of job ${job.id} are not kept`);
    return listSteps(job, reports[at]!);
  });
}

/** If `--jobs` names a job only through some of its steps, only their rows are shown. */
function selectRows(options: Options, jobs: readonly Job[], steps: readonly JobStep[][]): Job[] {
  const named = listNamed(options);
  const hasSteps = named.some(({ step }) => step !== undefined);
  return jobs.flatMap((job, at) => {
    const own = hasSteps ? named.filter((id) => isNamedBy(job, id.job)) : [];
    if (own.length === 0 || own.some(({ step }) => step === undefined)) return [job, ...steps[at]!];
    return steps[at]!.filter((row) => own.some(({ step }) => step === String(row.step)));
  });
}

/** Accounting has no COMPLETING state: a job counts as cancelled as soon as that is requested. */
function toAccountingJob(job: Job): Job {
  if (job.state !== 'COMPLETING') return job;
  const isCancelled = job.task.history.at(-1)?.reason === 'REASON_TASK_KILLED';
  return new Job(job.task, job.elements, isCancelled ? 'CANCELLED' : 'RUNNING', job.array);
}

function listEarlierRuns({ task, elements, state, array }: Job): Job[] {
  const runs = [...(task.earlierAttempts ?? [])];
  // A requeued job keeps its last run in `task.attempt` until the next one starts.
  if (state === 'PENDING' && task.attempt !== undefined) runs.push(task.attempt);
  return runs.map(
    (attempt) =>
      new Job({ ...task, attempt, endedAtMs: attempt.endedAtMs! }, elements, 'REQUEUED', array),
  );
}

/** Moves the job's start and end into the window. */
function truncate(job: Job, { fromMs, untilMs }: TimeWindow): Job {
  const { task, attempt, startMs, endMs } = job;
  // The job is pending, or has ended before it started.
  if (attempt === undefined) return job;
  const clamp = (atMs: number) => Math.min(Math.max(atMs, fromMs), untilMs);
  const times = {
    attempt: { ...attempt, startedAtMs: clamp(startMs!) },
    ...(endMs && { endedAtMs: clamp(endMs) }),
  };
  return new Job({ ...task, ...times }, job.elements, job.state, job.array);
}

function formatFieldNames(options: Options): string[] {
  const names = Object.keys(createAccountingFields(options, ''));
  return [...Map.groupBy(names, (_, position) => Math.floor(position / 4)).values()].map((row) =>
    row.map((name) => name.padEnd(19)).join(' '),
  );
}

/** Only a job's agent can decrypt its script and variables. Slurm by default stores neither. */
function formatStoredTexts(options: Options, jobs: readonly Job[]): string[] {
  if (!options.has('jobs')) failUsage('--batch-script and --env-vars need specific jobs: add -j');
  return jobs.flatMap(({ id }) => [
    options.has('batch-script')
      ? `Batch Script for ${id}`
      : `Environment used for ${id} (must be batch to display)`,
    '-'.repeat(80),
    'NONE',
    '',
  ]);
}
