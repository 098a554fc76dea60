/** The fields of sacct(1). */
import type { AccountingFields } from '../formats.ts';
import type { Options } from '../getopt.ts';
import type { Job } from '../job.ts';
import { getDerivedExitCode } from '../records/job-steps.ts';
import { formatSlurmDuration, formatSlurmMemory, formatSlurmTime } from '../values.ts';
import {
  formatTrackedResources,
  getAccountedExitCode,
  getEligibleMs,
  getQos,
  getUnixAccount,
  listTrackedResources,
} from './job-values.ts';
import { getPriority } from './queue-fields.ts';
import { withStepValues } from './step-fields.ts';

/** Fields that have no counterpart here, as `NAME:WIDTH`, or `NAME:WIDTH:VALUE` unless empty. */
const CONSTANTS = `AdminComment:15 AssocID:7:0 AveCPU:10 AveCPUFreq:10 AveDiskRead:14 AveDiskWrite:14 AvePages:10
  AveRSS:10 AveVMSize:10 BlockID:16 ConsumedEnergy:14 ConsumedEnergyRaw:17 Container:19 DBIndex:10 Flags:19 Layout:9
  MaxDiskRead:12 MaxDiskReadNode:15 MaxDiskReadTask:15 MaxDiskWrite:12 MaxDiskWriteNode:16 MaxDiskWriteTask:16
  MaxPages:8 MaxPagesNode:12 MaxPagesTask:14 MaxRSSNode:10 MaxRSSTask:10 MaxVMSize:10 MaxVMSizeNode:14
  MaxVMSizeTask:14 McsLabel:12 MinCPU:10 MinCPUNode:10 MinCPUTask:10 QOSRAW:6:1 ReqCPUFreq:10:Unknown
  ReqCPUFreqGov:13:Unknown ReqCPUFreqMax:13:Unknown ReqCPUFreqMin:13:Unknown Reservation:20 ReservationId:8
  SystemComment:15 SystemCPU:10 TRESUsageInAve:14 TRESUsageInMax:14 TRESUsageInMaxNode:18
  TRESUsageInMaxTask:18 TRESUsageInMin:14 TRESUsageInMinNode:18 TRESUsageInMinTask:18 TRESUsageInTot:14
  TRESUsageOutAve:15 TRESUsageOutMax:15 TRESUsageOutMaxNode:19 TRESUsageOutMaxTask:19 TRESUsageOutMin:15
  TRESUsageOutMinNode:19 TRESUsageOutMinTask:19 TRESUsageOutTot:15 UserCPU:10 WCKeyID:10:0`;
const UNITS = 'KMGTP';

/** In alphabetical order, which decides between fields with the same prefix. Throws BAD_ARGUMENT. */
export function createAccountingFields(options: Options, cluster: string): AccountingFields<Job> {
  const unit = options.read('units', {
    expected: 'K, M, G, T or P',
    read: (text) => /^[KMGTP]$/.exec(text.toUpperCase())?.[0],
  });
  const formatMemory = (memMiB: number) =>
    unit || options.has('noconvert') ? formatSize(memMiB, unit ?? 'M') : formatSlurmMemory(memMiB);
  const formatResources = (job: Job) =>
    formatTrackedResources(listTrackedResources(job).sort(), formatMemory);
  const fields: AccountingFields<Job> = {
    JobID: [-12, (job) => job.id],
    JobIDRaw: [-12, (job) => job.rawId],
    JobName: [10, (job) => job.name],
    Partition: [10, (job) => job.partition],
    Account: [10, (job) => job.label('account')],
    User: [9, (job) => job.user],
    UID: [6, (job) => getUnixAccount(job).uid],
    Group: [9, (job) => getUnixAccount(job).group],
    GID: [6, (job) => getUnixAccount(job).gid],
    Cluster: [10, () => cluster],
    Comment: [14, (job) => job.label('comment')],
    Constraints: [19, (job) => job.label('constraint')],
    QOS: [10, getQos],
    WCKey: [10, (job) => job.label('wckey')],
    SubmitLine: [20, (job) => job.label('submit-line')],
    WorkDir: [20, (job) => job.task.request.cwd],
    State: [10, (job) => job.state],
    ExitCode: [8, getAccountedExitCode],
    DerivedExitCode: [15, getDerivedExitCode],
    Reason: [22, (job) => (job.state === 'PENDING' || !job.attempt ? job.reason : 'None')],
    Priority: [10, getPriority],
    NodeList: [15, (job) => job.nodeList || 'None assigned'],
    NNodes: [8, (job) => job.nodes],
    NTasks: [8, (job) => job.label('ntasks')],
    NCPUS: [10, getAllocatedCpus],
    AllocCPUS: [10, getAllocatedCpus],
    AllocNodes: [10, (job) => job.agents.length],
    AllocTRES: [10, (job) => job.attempt && formatResources(job)],
    ReqCPUS: [8, (job) => job.total('cpus')],
    ReqNodes: [8, (job) => job.nodes],
    ReqMem: [10, (job) => formatMemory(job.total('mem'))],
    ReqTRES: [10, formatResources],
    Submit: [19, (job) => formatSlurmTime(job.task.submittedAtMs)],
    Eligible: [19, (job) => formatSlurmTime(getEligibleMs(job))],
    // A job that was cancelled while it was pending has no start, and shows its end instead.
    Start: [19, (job) => formatSlurmTime(job.startMs ?? job.endMs)],
    End: [19, (job) => formatSlurmTime(job.endMs)],
    Elapsed: [10, (job) => formatSlurmDuration(job.elapsedSeconds)],
    ElapsedRaw: [10, (job) => job.elapsedSeconds],
    Suspended: [10, (job) => formatSlurmDuration(Math.floor(job.suspendedMs / 1000))],
    Reserved: [10, (job) => formatSlurmDuration(getWaitSeconds(job))],
    ResvCPU: [10, (job) => formatSlurmDuration(getWaitSeconds(job) * job.total('cpus'))],
    ResvCPURAW: [10, (job) => getWaitSeconds(job) * job.total('cpus')],
    Timelimit: [10, (job) => job.timeLimit(formatSlurmDuration)],
    TimelimitRaw: [10, (job) => job.timeLimit((seconds) => Math.ceil(seconds / 60))],
    CPUTime: [10, (job) => formatSlurmDuration(job.elapsedSeconds * job.total('cpus'))],
    CPUTimeRAW: [10, (job) => job.elapsedSeconds * job.total('cpus')],
    TotalCPU: [10, (job) => formatCpuTime(job.attempt?.used?.cpuSeconds ?? 0)],
    MaxRSS: [
      10,
      ({ attempt }) => attempt?.used?.memMiB && formatSize(attempt.used.memMiB, unit ?? 'K'),
    ],
  };
  const constants = [...CONSTANTS.matchAll(/(\w+):(\d+):?(\S*)/g)].map(
    ([, name, width, value]) => [name!, [Number(width), () => value]] as const,
  );
  const sorted = Object.fromEntries(
    [...Object.entries(fields), ...constants].sort(([a], [b]) =>
      a.toLowerCase() < b.toLowerCase() ? -1 : 1,
    ),
  );
  const formatUsed = (memMiB: number) => formatSize(memMiB, unit ?? 'K');
  return withStepValues(sorted, { formatMemory, formatUsed, formatCpuTime });
}

/** Fields of later Slurm releases. `--format=all` and `--helpformat` leave them out. */
export const laterAccountingFields: AccountingFields<Job> = {
  Planned: [10, (job) => formatSlurmDuration(getWaitSeconds(job))],
  StdOut: [20, (job) => job.file('stdout')],
  StdErr: [20, (job) => job.file('stderr')],
};

/** 0 for a job that ended before it started. */
export function getAllocatedCpus(job: Job): number {
  return job.hasEnded && !job.attempt ? 0 : job.total('cpus');
}

/** How long the job waited for resources. */
function getWaitSeconds(job: Job): number {
  const untilMs = job.startMs ?? job.endMs ?? Date.now();
  return Math.max(0, Math.floor((untilMs - (getEligibleMs(job) ?? untilMs)) / 1000));
}

function formatSize(memMiB: number, unit: string): string {
  const amount = memMiB / 1024 ** (UNITS.indexOf(unit) - 1);
  return `${amount.toFixed(unit === 'K' || Number.isInteger(amount) ? 0 : 2)}${unit}`;
}

/** Includes milliseconds below one hour: `01:02.345`. */
function formatCpuTime(seconds: number): string {
  return seconds > 0 && seconds < 3600
    ? new Date(seconds * 1000).toISOString().slice(14, 23)
    : formatSlurmDuration(seconds);
}
