/** The fields of job steps: for sacct(1), `squeue --steps` and `scontrol show step`. */
import { type AccountingFields, type Field, parseConstantFields } from '../formats.ts';
import type { Job } from '../job.ts';
import { JobStep } from '../records/job-steps.ts';
import { formatSlurmDuration, formatSlurmTime } from '../values.ts';
import {
  type FormatMemory,
  formatTrackedResources,
  getTasks,
  getUnixAccount,
  listTrackedResources,
} from './job-values.ts';

/** Fields of sacct that are empty for a step. */
const JOB_ONLY =
  `Comment Constraints DerivedExitCode GID Group Partition Priority QOS QOSRAW Reason ReqMem
  ReqTRES Reserved ResvCPU ResvCPURAW SubmitLine Timelimit TimelimitRaw UID User WCKey WCKeyID
  WorkDir`.split(/\s+/);
/** Fields of sacct that are empty for a job that has steps. */
const STEP_ONLY = ['MaxRSS', 'NTasks'];

interface Formatters {
  readonly formatMemory: FormatMemory;
  /** For measured memory, which is shown in KiB by default. */
  readonly formatUsed: FormatMemory;
  formatCpuTime(seconds: number): string;
}
type StepValue = (step: JobStep) => string | number | undefined;

/** Extends the fields of jobs to rows that are steps. */
export function withStepValues(
  fields: AccountingFields<Job>,
  formatters: Formatters,
): AccountingFields<Job> {
  const own = createStepValues(fields, formatters);
  return Object.fromEntries(
    Object.entries(fields).map(([name, [width, value]]) => {
      const ofStep = JOB_ONLY.includes(name) ? () => '' : (own[name] ?? value);
      // A task that no Slurm command has submitted has no kind and no steps, so its own row shows
      // these fields.
      const ofJob = (job: Job) => (STEP_ONLY.includes(name) && job.label('kind') ? '' : value(job));
      return [name, [width, (row: Job) => (row instanceof JobStep ? ofStep(row) : ofJob(row))]];
    }),
  );
}

function createStepValues(
  fields: AccountingFields<Job>,
  { formatMemory, formatUsed, formatCpuTime }: Formatters,
): Readonly<Record<string, StepValue>> {
  const start: StepValue = (step) => formatSlurmTime(step.startMs);
  return {
    JobIDRaw: ({ job, step }) => `${fields.JobIDRaw?.[1](job)}.${step}`,
    ExitCode: (step) => step.exitCode,
    Submit: start,
    Eligible: start,
    Layout: (step) => (step.step === 'batch' ? 'Unknown' : getLayout(step)),
    AllocTRES: (step) => formatTrackedResources(listStepResources(step).sort(), formatMemory),
    AveRSS: ({ attempt, record }) => {
      // A step without a record is the job's own process, such as the batch script. Only its agent
      // has measured it.
      const memMiB = record ? record.meanKiB / 1024 : attempt!.used?.memMiB;
      return memMiB ? formatUsed(memMiB) : '';
    },
    MaxRSSNode: (step) => (step.nodes === 1 && step.hasEnded ? step.nodeList : ''),
    AveCPU: (step) =>
      step.hasEnded
        ? formatSlurmDuration(Math.floor((step.attempt!.used?.cpuSeconds ?? 0) / getTasks(step)))
        : '',
    UserCPU: ({ record }) => record && formatCpuTime(record.userMs / 1000),
    SystemCPU: ({ record }) => record && formatCpuTime(record.systemMs / 1000),
  };
}

export function listStepResources(step: JobStep): [name: string, amount: number][] {
  return listTrackedResources(step).filter(([name]) => name !== 'billing');
}

/** Slurm's default distribution. */
export function getLayout(step: JobStep): string {
  return getTasks(step) > step.nodes ? 'Block' : 'Cyclic';
}

/** Most fields of `squeue --steps` are those of jobs. */
export function createStepQueueFields(jobFields: readonly Field<Job>[]): Field<JobStep>[] {
  const shared =
    `Name TimeLimit UserName UserID TimeUsed NodeList Partition StartTime Cluster ArrayJobID ArrayTaskID
    NumCPUs`.split(/\s+/);
  return [
    ['i', 'StepID', 'STEPID', (step) => step.id, getOrder],
    ['A', 'NumTasks', 'TASKS', getTasks],
    ['', 'JobID', 'JOBID', ({ job }) => job.id],
    ['', 'StepName', 'NAME', (step) => step.name],
    ['', 'StepState', 'STATE', (step) => step.state],
    ['', 'Nodes', 'NODELIST', (step) => step.nodeList],
    ...parseConstantFields<JobStep>('b tres-per-job TRES_PER_JOB (null)'),
    ...jobFields.filter(([, name]) => shared.includes(name)),
  ];
}

/** By job, and within it by number, with the batch step last. */
function getOrder({ task, elements = '', step }: JobStep): string {
  return [task.number, elements, step === 'batch' ? 2 ** 32 : step]
    .map((part) => String(part).padStart(16))
    .join();
}

/** The lines of `scontrol show step`. */
export function describeStep(step: JobStep): Record<string, string | number | undefined>[] {
  return [
    {
      StepId: step.id,
      UserId: getUnixAccount(step).uid ?? step.user,
      StartTime: formatSlurmTime(step.startMs),
      TimeLimit: step.timeLimit(formatSlurmDuration),
    },
    { State: step.state, Partition: step.partition, NodeList: step.nodeList },
    { Nodes: step.nodes, CPUs: step.total('cpus'), Tasks: getTasks(step), Name: step.name },
    { TRES: formatTrackedResources(listStepResources(step)) },
  ];
}
