/** sacct(1): accounting for active and ended jobs. One row per job; steps are not recorded. */
import { failUsage, type SlurmCommand } from '../command.ts';
import { ACCOUNTING_OPTIONS, type AccountingFields, createAccountingTable } from '../formats.ts';
import type { Options } from '../getopt.ts';
import { createJobFilter, explainWaiting, Job } from '../job.ts';
import { findJobs, parseJobIds } from '../jobs.ts';
import {
  createTimeReader,
  formatSlurmDuration,
  formatSlurmMemory,
  formatSlurmTime,
} from '../values.ts';

const formats: Readonly<Record<string, string>> = {
  usual: 'JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode',
  brief: 'JobID,State,ExitCode',
  long: 'JobID,JobName,Partition,MaxRSS,TotalCPU,NTasks,AllocCPUS,Elapsed,State,ExitCode,ReqMem,AllocTRES',
};
/** Slurm fields that are accepted but always empty. */
const EMPTY_FIELDS = `QOS Group Reservation AveRSS AveCPU MinCPU UserCPU SystemCPU MaxVMSize AveVMSize MaxRSSNode
  MaxDiskRead MaxDiskWrite AveDiskRead AveDiskWrite ConsumedEnergy`;

export const sacct: SlurmCommand = {
  usage: 'sacct [OPTIONS]',
  options: `${ACCOUNTING_OPTIONS} A|accounts= X|allocations a|allusers array b|brief delimiter= E|endtime= o|format=
    fields= e|helpformat j|jobs= l|long name= N|nodelist= r|partition= S|starttime= s|state= u|user= uid= units=`,
  ignored: 'L|allclusters M|clusters= D|duplicates federation local noconvert T|truncate v|verbose',
  async run(call, options, operands) {
    if (operands.length > 0)
      failUsage(`Unknown arguments: ${operands.join(' ')}; select jobs with -j`);
    if (options.has('helpformat')) return call.print(Object.keys(createFields(options, '')));
    const fields = createFields(options, (await call.connect()).cluster);
    const defaultFormat =
      formats[options.last('brief', 'long')?.name ?? ''] ??
      (call.platform.env.SACCT_FORMAT || formats.usual!);
    const requested = (options.list('format', 'fields') ?? defaultFormat.split(',')).flatMap(
      (word) => (/^all$/i.test(word) ? Object.keys(fields) : [word]),
    );
    const [table, matches] = [
      createAccountingTable(fields, requested, options),
      createJobFilter(options),
    ];
    const named = options.list('jobs')?.filter((id) => !/\.(\d+|extern)$/.test(id));
    const ids = named && parseJobIds(named.map((id) => id.replace(/\.batch$/, '')));
    // Treat `now` as unbounded, because the cluster's clock may be ahead of the local one.
    const untilMs =
      options.get('endtime') === 'now'
        ? undefined
        : options.read('endtime', createTimeReader('past'));
    const found = await findJobs(call, {
      ids,
      names: options.list('name'),
      sinceMs:
        options.read('starttime', createTimeReader('past')) ??
        (ids ? 0 : new Date().setHours(0, 0, 0, 0)),
      // JobIDRaw is never a range: Snakemake looks up each element.
      expandsArrays: options.has('array') || requested.some((word) => /^jobidraw/i.test(word)),
    });
    const { owner } = await call.connect();
    const jobs = found
      .map(toAccountingJob)
      .filter(
        (job) =>
          matches(job, owner) && (untilMs === undefined || job.task.submittedAtMs <= untilMs),
      );
    if (requested.some((word) => /^reason/i.test(word))) await explainWaiting(call, jobs);
    call.print(table(jobs));
  },
};

/** Accounting has no COMPLETING state: a job counts as cancelled as soon as that is requested. */
function toAccountingJob(job: Job): Job {
  if (job.state !== 'COMPLETING') return job;
  const isCancelled = job.task.history.at(-1)?.reason === 'REASON_TASK_KILLED';
  return new Job(job.task, job.elements, isCancelled ? 'CANCELLED' : 'RUNNING');
}

function createFields(options: Options, cluster: string): AccountingFields<Job> {
  const unit = options.read('units', {
    expected: 'K, M, G or T',
    read: (text) => /^[KMGT]$/.exec(text.toUpperCase())?.[0],
  });
  const size = (memMiB: number | undefined, letter = 'K') =>
    memMiB &&
    `${Number((memMiB / 1024 ** ('KMGT'.indexOf(letter) - 1)).toFixed(letter === 'K' ? 0 : 2))}${letter}`;
  return {
    JobID: [-12, (job) => job.id],
    JobIDRaw: [-12, (job) => job.id],
    JobName: [10, (job) => job.name],
    Partition: [10, (job) => job.partition],
    Account: [10, (job) => job.label('account')],
    User: [9, (job) => job.user],
    Cluster: [10, () => cluster],
    Comment: [14, (job) => job.label('comment')],
    WCKey: [10, (job) => job.label('wckey')],
    State: [10, (job) => job.state],
    ExitCode: [8, (job) => job.exitCode],
    DerivedExitCode: [15, (job) => job.exitCode],
    Reason: [22, (job) => job.reason],
    Priority: [10, (job) => job.task.request.priority],
    NodeList: [15, (job) => job.nodeList || 'None assigned'],
    NNodes: [8, (job) => job.nodes],
    NTasks: [8, (job) => job.label('ntasks')],
    NCPUS: [10, (job) => job.total('cpus')],
    AllocCPUS: [10, (job) => job.total('cpus')],
    AllocNodes: [10, (job) => job.agents.length],
    AllocTRES: [10, (job) => job.attempt && job.trackedResources],
    ReqCPUS: [8, (job) => job.total('cpus')],
    ReqNodes: [8, (job) => job.nodes],
    ReqMem: [
      10,
      (job) => (unit ? size(job.total('mem'), unit) : formatSlurmMemory(job.total('mem'))),
    ],
    ReqTRES: [10, (job) => job.trackedResources],
    Submit: [19, (job) => formatSlurmTime(job.task.submittedAtMs)],
    Start: [19, (job) => formatSlurmTime(job.startMs)],
    End: [19, (job) => formatSlurmTime(job.endMs)],
    Elapsed: [10, (job) => formatSlurmDuration(job.elapsedSeconds)],
    ElapsedRaw: [10, (job) => job.elapsedSeconds],
    Timelimit: [10, (job) => job.timeLimit(formatSlurmDuration)],
    TimelimitRaw: [12, (job) => job.timeLimit((seconds) => Math.ceil(seconds / 60))],
    CPUTime: [10, (job) => formatSlurmDuration(job.elapsedSeconds * job.total('cpus'))],
    CPUTimeRAW: [10, (job) => job.elapsedSeconds * job.total('cpus')],
    TotalCPU: [10, (job) => formatCpuTime(job.attempt?.used?.cpuSeconds ?? 0)],
    MaxRSS: [10, (job) => size(job.attempt?.used?.memMiB, unit)],
    WorkDir: [20, (job) => job.task.request.cwd],
    StdOut: [20, (job) => job.file('stdout')],
    StdErr: [20, (job) => job.file('stderr')],
    ...Object.fromEntries(EMPTY_FIELDS.split(/\s+/).map((name) => [name, [10, () => ''] as const])),
  };
}

/** Includes milliseconds below one hour: `01:02.345`. */
function formatCpuTime(seconds: number): string {
  return seconds > 0 && seconds < 3600
    ? new Date(seconds * 1000).toISOString().slice(14, 23)
    : formatSlurmDuration(seconds);
}
