/** Translates a job of sbatch or srun into a task request, and submits it. */
import { resolve } from 'node:path';
import { MesozooError, rewordError } from '#protocol/core/errors.ts';
import { STEP_PORTS } from '#protocol/tasks/spec/mpi.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { PlanReply, TaskView } from '#protocol/tasks/task-views.ts';
import { listAgents } from '../../core/agent-lookup.ts';
import {
  createSubmitEnvironment,
  fetchOwnerAccount,
  isOtherAccount,
  selectExported,
  selectForOtherAccount,
} from '../../tasks/options/submit-environment.ts';
import { submitTask } from '../../tasks/requests.ts';
import { type Allocation, computeAllocation } from '../allocation.ts';
import { failUsage, requestTask, requireOwnCluster, type SlurmContext } from '../command.ts';
import type { Options, Reader } from '../getopt.ts';
import { DISPLAYED_OPTIONS } from '../job.ts';
import { readExportFile } from '../job-options.ts';
import { toTaskName } from '../jobs.ts';
import { buildLaunchFields, getPartition, type JobStart } from '../prologue.ts';
import { readOwnLimits, selectPropagated } from '../resource-limits.ts';
import {
  createTimeReader,
  formatHostList,
  formatSlurmTime,
  integer,
  limitSeconds,
  priority,
  signalName,
} from '../values.ts';
import { buildDependencies, findSingletonDependency } from './dependencies.ts';
import { planLogin } from './login.ts';

/** Slurm's default KillWait. Job scripts rely on this time to clean up. */
export const KILL_WAIT_SECONDS = 30;
const DEFAULT_NICE = 100;
const LABEL_LENGTH_MAX = 4096;
/** Every listing carries the labels. */
const SUBMIT_LINE_LENGTH_MAX = 512;
/** Variables that describe the submitting job, which a nested job must not inherit. */
const PARENT_JOB_VARIABLES =
  /^SLURM_(JOB|ARRAY_|STEP|NTASKS|NPROCS|CPUS_|MEM_PER_|GPUS|RESTART_COUNT|LAUNCH_NODE)/;
/** Variables that a job or a step sets, but that a user may also set as defaults for srun. */
const PARENT_OPTION_VARIABLES =
  /^SLURM_(NNODES|DISTRIBUTION|GPU_BIND|OVERCOMMIT|OPEN_MODE|EXPORT_ENV|GET_USER_ENV|LABELIO|UNBUFFEREDIO|THREADS_PER_CORE)$/;

export interface Submission
  extends Pick<JobStart, 'kind' | 'name' | 'options' | 'words' | 'script' | 'variables'> {
  /** The script or program, for display. */
  readonly command: string;
  /** Request fields that are specific to sbatch or to srun. */
  readonly fields: Partial<SubmitInput>;
  /** Throws BAD_ARGUMENT to refuse the job, once its size is known. */
  validate?(allocation: Allocation): unknown;
}

/** Returns undefined for `--test-only`. Rejects with MesozooError if the job is not submitted. */
export async function submitJob(
  call: SlurmContext,
  submission: Submission,
): Promise<TaskView | undefined> {
  const { options } = submission;
  const request = await buildRequest(call, submission);
  const directory = call.platform.workingDirectory!().directory();
  const cwd = resolve(directory, options.get('chdir') ?? '');
  const submitEnvironment = createSubmitEnvironment(
    call.platform,
    // The request has its variables already.
    { export: 'NONE', ...(cwd !== directory && { cwd }) },
    undefined,
  );
  try {
    // `apply` gives no working directory to a request that includes files, as ours does with its
    // script. So we first apply it to an empty request, and take the directory from that.
    const complete = submitEnvironment.apply({ ...submitEnvironment.apply({}), ...request });
    if (options.has('test-only')) {
      call.report(formatPlan(await requestTask(call, 'task.plan', complete), request));
      return undefined;
    }
    const { taskId, number, warning } = await submitTask(await call.connect(), complete);
    if (warning) call.report(`warning: ${warning}`);
    return await requestTask(call, 'task.get', { taskId }).catch((error) => {
      if (!(error instanceof MesozooError)) throw error;
      throw rewordError(error, `job ${number} was submitted, but cannot be read: ${error.message}`);
    });
  } finally {
    submitEnvironment.cleanUp();
  }
}

async function buildRequest(call: SlurmContext, submission: Submission): Promise<SubmitInput> {
  const { options, name, command, fields } = submission;
  const times = buildTimeFields(options);
  // The command line has been checked, but a directive or a variable may name a cluster too.
  await requireOwnCluster(call, options);
  const connection = await call.connect();
  const allocation = computeAllocation(options, await listAgents(connection), (text) =>
    call.report(`warning: ${text}`),
  );
  submission.validate?.(allocation);
  const { nodes, resources, constraints, tasks } = allocation;
  if (nodes > 1 && (options.get('no-kill') ?? 'off') !== 'off')
    failUsage("option '--no-kill' is not supported: a job ends when one of its nodes fails");
  const isForeign = isOtherAccount(await fetchOwnerAccount(connection, call.platform.env));
  const exported = selectVariables(call, options, isForeign);
  const sealedEnv = {
    // Even with `--export=NONE`. A login on the node replaces them.
    ...(!isForeign && selectExported(call.platform.env, 'HOME,USER,LOGNAME,SHELL')),
    ...exported,
    ...call.clusterVariables,
  };
  const nice = options.get('nice') === '' ? DEFAULT_NICE : options.read('nice', integer);
  const dependencies = await buildDependencies(
    call,
    options.get('dependency') ?? '',
    options.has('array'),
  );
  if (dependencies.singleton)
    dependencies.dependsOn!.push(...(await findSingletonDependency(call, name)));
  const notes = DISPLAYED_OPTIONS.flatMap((option) =>
    options.has(option)
      ? [[`slurm.${option}`, options.get(option)!.slice(0, LABEL_LENGTH_MAX)]]
      : [],
  );
  return {
    name: toTaskName(name),
    ...buildLaunchFields({
      ...submission,
      allocation,
      limits: selectPropagated(readOwnLimits(call.platform.env), options),
      cluster: connection.cluster,
      submitDirectory: call.platform.workingDirectory!().directory(),
      needsBash: Object.keys(sealedEnv).some((variable) => /\W/.test(variable)),
      login: submission.kind === 'batch' ? planLogin(options, exported) : undefined,
    }),
    sealedEnv,
    resources: { ...resources, ports: nodes > 1 ? STEP_PORTS : 0 },
    ...(nodes > 1 && { gang: { ranks: nodes, endsWithFirst: true } }),
    constraints,
    queue: getPartition(options),
    priority: (options.read('priority', priority) ?? 0) - (nice ?? 0),
    ...(options.has('exclusive') && { exclusive: true }),
    ...(options.has('hold') && { held: true }),
    ...times,
    ...dependencies,
    failsOnOom: true,
    labels: {
      'slurm.kind': submission.kind,
      'slurm.name': name,
      'slurm.command': command,
      'slurm.submit-line': formatSubmitLine(call.commandLine),
      'slurm.ntasks': String(tasks),
      ...Object.fromEntries(notes),
    },
    ...fields,
  };
}

/**
 * Leaves out the values of `--wrap` and `--export`, also under abbreviated names: labels are stored
 * as plain text, but scripts and variables only encrypted.
 */
export function formatSubmitLine(words: readonly string[]): string {
  const isSealed = (word = '') =>
    word.length > 2 && ['--wrap', '--export'].some((name) => name.startsWith(word));
  return words
    .map((word, position) => {
      if (isSealed(words[position - 1])) return '...';
      return isSealed(word.split('=')[0]) ? word.replace(/=.*/s, '=...') : word;
    })
    .join(' ')
    .slice(0, SUBMIT_LINE_LENGTH_MAX);
}

/** Returns the environment without what it has from the job that this command runs in, if any. */
export function omitParentVariables(env: SlurmContext['platform']['env']): typeof env {
  const isOfParent = (name: string) =>
    PARENT_JOB_VARIABLES.test(name) || (env.SLURM_JOB_ID && PARENT_OPTION_VARIABLES.test(name));
  return Object.fromEntries(Object.entries(env).filter(([name]) => !isOfParent(name)));
}

function selectVariables(
  { platform: { env } }: SlurmContext,
  options: Options,
  isForeign: boolean,
): Record<string, string> {
  const file = options.last('export-file');
  const select = isForeign ? selectForOtherAccount : selectExported;
  const chosen = [
    ...Object.entries(select(omitParentVariables(env), options.get('export') ?? (file && 'NONE'))),
    ...(file ? readExportFile(file) : []),
  ];
  return Object.fromEntries(chosen.filter(([name]) => !PARENT_JOB_VARIABLES.test(name)));
}

function buildTimeFields(options: Options): Partial<SubmitInput> {
  const timeoutSeconds = options.read('time', limitSeconds) ?? 0;
  const warning = options.read('signal', timeoutWarning);
  // A signal at the very start would kill the job, which has not installed its handler yet.
  if (warning !== undefined && timeoutSeconds > 0 && warning.beforeSeconds >= timeoutSeconds)
    warning.beforeSeconds = timeoutSeconds / 2;
  const beginAtMs = options.read('begin', createTimeReader('future'));
  const deadlineAtMs = options.read('deadline', createTimeReader('future'));
  // Slurm never starts such a job. Here it would start, and be killed at the deadline.
  const neededSeconds = options.read('time-min', limitSeconds) || timeoutSeconds;
  const endMs = Math.max(beginAtMs ?? 0, Date.now()) + neededSeconds * 1000;
  if (deadlineAtMs !== undefined && neededSeconds > 0 && endMs > deadlineAtMs)
    failUsage(
      `the job cannot have its time limit before --deadline=${options.get('deadline')}; choose a later deadline, or a shorter --time or --time-min`,
    );
  return {
    killGraceSeconds: KILL_WAIT_SECONDS,
    ...(timeoutSeconds > 0 && { timeoutSeconds }),
    ...(warning && { timeoutWarning: warning }),
    ...(beginAtMs !== undefined && { beginAtMs }),
    ...(deadlineAtMs !== undefined && { deadlineAtMs }),
  };
}

const timeoutWarning: Reader<NonNullable<SubmitInput['timeoutWarning']>> = {
  expected: '[B:]SIGNAL[@SECONDS], such as USR1@90',
  read(text) {
    const [, flags = '', name = '', seconds = 60] =
      /^(?:([RB]+):)?(\w+)(?:@(\d+))?$/.exec(text) ?? [];
    const signal = signalName.read(name);
    return (
      signal && {
        signal,
        to: flags.includes('B') ? 'command' : 'steps',
        beforeSeconds: Number(seconds),
      }
    );
  },
};

/** Where the start is unknown, Slurm gives a time a year ahead. This gives the reason instead. */
function formatPlan(plan: PlanReply, { resources, gang, queue }: SubmitInput): string {
  const { runsNow, number, summary, expectedHosts } = plan;
  const startMs = runsNow ? Date.now() : plan.expectedStartMs;
  if (startMs === undefined || expectedHosts === undefined) return `Job would wait: ${summary}`;
  const processors = Math.ceil((resources?.cpus ?? 1) * (gang?.ranks ?? 1));
  return `Job ${number} to start at ${formatSlurmTime(startMs)} using ${processors} processors on nodes ${formatHostList(expectedHosts)} in partition ${queue}`;
}
