/**
 * srun(1). Inside a job it runs a step on the job's resources. Outside, it enters the job of
 * `--jobid` or SLURM_JOB_ID, or submits a one-step job and waits for it.
 */
import { constants } from 'node:os';
import { basename, resolve } from 'node:path';
import { STEP_VARIABLE } from '#protocol/tasks/spec/signals.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { listAgents } from '../../core/agent-lookup.ts';
import { createContext } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { withInput } from '../../tasks/attached/requested-input.ts';
import { runSession } from '../../tasks/attached/session.ts';
import { isMpiProgram } from '../../tasks/options/mpi-options.ts';
import { taskToExitCode } from '../../tasks/task-end.ts';
import { computeAllocation } from '../allocation.ts';
import { failUsage, NO_DEBUG_OUTPUT, type SlurmCommand, type SlurmContext } from '../command.ts';
import { Options } from '../getopt.ts';
import { readStepRequest, registerEnteredStep, runStepInJob } from '../interactive/enter-job.ts';
import { readJobVariables, readStepVariables } from '../interactive/input-variables.ts';
import { waitForStart } from '../interactive/wait-for-start.ts';
import { toJobState } from '../job.ts';
import {
  IGNORED_JOB_OPTIONS,
  JOB_OPTIONS,
  REFUSED_JOB_OPTIONS,
  refuseHeterogeneousJob,
  warnAboutIgnored,
} from '../job-options.ts';
import { probeLibrary } from '../pmix/server-process.ts';
import { JOB_DIRECTORY_VARIABLE } from '../prologue.ts';
import { omitParentVariables, submitJob } from '../request/submission.ts';
import { readOwnLimits } from '../resource-limits.ts';
import { type CurrentJob, readCurrentJob } from '../steps/current-job.ts';
import { PASSED_SIGNALS } from '../steps/local-task.ts';
import { killCommands, waitOutOutage } from '../steps/resumable-exec.ts';
import { formatEnd } from '../steps/run-tasks.ts';
import { type Caller, runStep } from '../steps/step.ts';
import { planCommands, validateStepOptions } from '../steps/step-options.ts';
import { buildStepVariables, LOOPBACK_ADDRESS } from '../steps/step-variables.ts';

const split = (names: string) => names.split(/\s+/);
/** Options that need an srun inside the new job, and are passed on to it. */
const STEP_OPTIONS =
  split(`label input output error kill-on-bad-exit unbuffered multi-prog wait prolog epilog
  task-prolog task-epilog gpu-bind mpi`);
const MULTI_TASK_OPTIONS = split(
  'ntasks nodes ntasks-per-node tasks-per-node ntasks-per-gpu nodelist nodefile',
);
/** Options that only a new job can have. Slurm, too, runs a step that has them. */
const JOB_ONLY_OPTIONS =
  split(`account begin comment deadline dependency hold mincpus nice partition
  priority signal time-min tmp wckey`);

export const srun: SlurmCommand = {
  usage: 'srun [OPTIONS] PROGRAM [ARGUMENTS]',
  options: `${JOB_OPTIONS} epilog= exact I|immediate? jobid= K|kill-on-bad-exit? l|label mpi= multi-prog overlap
    E|preserve-env prolog= pty r|relative= task-epilog= task-prolog= u|unbuffered W|wait=`,
  internal: 'serve-steps run-request run-gang serve-pmix= probe-pmix kill-commands',
  ignored: {
    ...IGNORED_JOB_OPTIONS,
    'accel-bind= cpu-bind= cpu_bind=': 'binding to cores or near devices affects only speed',
    'X|disable-status quit-on-interrupt': 'every signal is passed to the tasks at once',
    'msg-timeout= T|threads=': "they tune Slurm's own messages",
    'slurmd-debug=': NO_DEBUG_OUTPUT,
  },
  refused: {
    ...REFUSED_JOB_OPTIONS,
    'bcast? bcast-exclude= compress? send-libs?':
      'programs are not copied to the nodes; put them on a shared file system',
    'het-group=': 'there are no heterogeneous jobs; use --multi-prog, or one srun for each part',
    'Z|no-allocate': 'every step belongs to a job; use --nodelist',
    'resv-ports?': 'no ports are reserved for steps; let the program choose free ones',
    'x11?': 'X11 is not forwarded; use ssh -X to the node',
  },
  endsAtOperand: true,
  async run(call, options, words) {
    const { env, workingDirectory } = call.platform;
    // mesozoo starts srun itself for several internal roles, each with an option that Slurm lacks.
    // For example, --serve-steps starts tasks on a job's other nodes, and --run-request runs a step
    // for an srun outside the job.
    if (options.has('serve-pmix')) {
      // A signal to the whole job is meant for the ranks, which need their server until they end.
      for (const signal of PASSED_SIGNALS) process.on(signal, () => undefined);
      return (await import('../pmix/server.ts')).servePmix(options.get('serve-pmix')!);
    }
    if (options.has('probe-pmix')) {
      call.print([(await import('../pmix/library.ts')).loadLibrary(env).getVersion()]);
      return 0;
    }
    if (options.has('kill-commands')) return killCommands(call, words);
    if (options.has('run-gang'))
      return (await import('../request/mpi-gang.ts')).runGang(env, words);
    // A job's prologue sets this variable, so `job` is undefined outside of a job. That includes
    // the shell of salloc, which runs on the user's host.
    const job = env[JOB_DIRECTORY_VARIABLE] === undefined ? undefined : readCurrentJob(env);
    if (job && options.has('serve-steps'))
      return (await import('../steps/server.ts')).serveSteps(env);
    if (job && options.has('run-request')) {
      registerEnteredStep(env);
      const request = readStepRequest(env);
      return runStepHere(call, job, request.options, request.words, request.caller);
    }
    if (options.get('mpi') === 'list') return listMpiTypes(call);
    if (words.length === 0) failUsage('No command given to execute, for example: srun hostname');
    // Slurm reads a colon, even among the program's arguments, as the start of another component.
    refuseHeterogeneousJob(words.includes(':') ? [':'] : []);
    const { directory, umask } = workingDirectory!();
    const caller = { env, cwd: directory(), umask, limits: readOwnLimits(env) };
    const jobId = options.get('jobid') ?? (job ? job.id : await findAllocation(call));
    if (jobId === undefined) return runJob(call, options, words, caller);
    if (jobId === job?.id) return runStepHere(call, job, options, words, caller);
    return runStepInJob(call, jobId, options, words, caller);
  },
};

/** As in Slurm, `pmix` is listed only if this host has the library. */
async function listMpiTypes(call: SlurmContext): Promise<number> {
  const { version } = await probeLibrary(call.platform.env);
  call.print(['MPI plugin types are...', '\tnone', '\tpmi2']);
  if (version !== undefined)
    call.print(['\tpmix', `specific pmix plugin versions available: pmix_v${/\d+/.exec(version)}`]);
  return 0;
}

/** Returns the job of salloc. Variables from a job of another cluster, or of Slurm, do not count. */
async function findAllocation(call: SlurmContext): Promise<string | undefined> {
  const { SLURM_JOB_ID, SLURM_JOBID, SLURM_CLUSTER_NAME } = call.platform.env;
  const jobId = SLURM_JOB_ID || SLURM_JOBID;
  if (!jobId) return undefined;
  const { cluster } = await waitOutOutage(call, () => call.connect());
  return (SLURM_CLUSTER_NAME ?? cluster) === cluster ? jobId : undefined;
}

function runStepHere(
  call: SlurmContext,
  job: CurrentJob,
  commandLine: Options,
  words: readonly string[],
  caller: Caller,
): Promise<number> {
  const inherited = readStepVariables(caller.env, job.variables, srun);
  const options = new Options([...inherited, ...commandLine.all]);
  validateStepOptions(options);
  if (options.has('test-only')) failUsage('--test-only applies to a new job, not to a step');
  warnAboutIgnored(call, options);
  const unused = JOB_ONLY_OPTIONS.filter((name) => options.has(name));
  if (unused.length > 0)
    call.report(`warning: ignored, because job ${job.id} already runs: --${unused.join(', --')}`);
  return runStep(call, job, options, words, caller);
}

async function runJob(
  call: SlurmContext,
  commandLine: Options,
  words: readonly string[],
  { env, cwd, umask }: Caller,
): Promise<number> {
  const inherited = readJobVariables(env.SLURM_JOB_ID ? omitParentVariables(env) : env, srun);
  const given = new Options([...inherited, ...commandLine.all]);
  validateStepOptions(given);
  if (given.has('relative')) failUsage('--relative applies to a step inside a job');
  warnAboutIgnored(call, given);
  const { options, expand } = planCommands(given, words, cwd);
  const context = createContext(call.platform, await call.connect(), false);
  const name = options.get('job-name') || basename(words[0]!);
  const pty = options.has('pty') && context.terminal !== undefined;
  const { name: _, ...input } = withInput(context, { name }, { pty });
  const passed = options.all.filter((option) => STEP_OPTIONS.includes(option.name));
  // A single task without step options runs directly as the job's process. So does a terminal's,
  // unless that would be one rank of an MPI program.
  const isSingle =
    MULTI_TASK_OPTIONS.every((option) => (options.get(option) ?? '1') === '1') &&
    !options.has('ntasks-per-gpu') &&
    !(await spansNodesForGpus(call, options));
  const isMpi = () => isMpiProgram({ argv: [...words], cwd, env: { PATH: env.PATH ?? '' } });
  const isPlain = passed.length === 0 && (isSingle || (pty && !isMpi()));
  const flags = [
    ...passed,
    { name: 'job-name', value: name },
    ...(pty ? [{ name: 'pty', value: '' }] : []),
  ].map((option) => `--${option.name}${option.value && `=${option.value}`}`);
  // The inner srun starts in the directory of --chdir.
  const first = options.has('multi-prog') ? resolve(cwd, words[0]!) : words[0]!;
  const step = { id: 0, counts: [1], umask, address: LOOPBACK_ADDRESS };
  const submitted = await submitJob(call, {
    kind: isPlain ? 'command' : 'step',
    name,
    options,
    command: words[0]!,
    words: isPlain ? words : ['srun', ...flags, '--', first, ...words.slice(1)],
    variables: isPlain ? buildPlainVariables(step, options, pty) : undefined,
    fields: { ...input, requeue: false },
    validate: ({ tasks }) => expand(tasks),
  });
  // With --test-only, `submitJob` has only reported when the job would start.
  if (submitted === undefined) return 0;
  if (options.has('immediate')) await waitForStart(call, submitted, options);
  const task = await runSession(context, submitted, {
    ranks: [0],
    input: input.stdin && context.piped,
    isTerminal: pty,
  });
  if (task === 'detached') return signalToExitCode('SIGINT');
  reportEnd(call, task, isPlain);
  return taskToExitCode(task);
}

async function spansNodesForGpus(call: SlurmContext, options: Options): Promise<boolean> {
  if (!options.has('gpus')) return false;
  const agents = await listAgents(await call.connect());
  return computeAllocation(options, agents, () => undefined).nodes > 1;
}

/** A shell in a terminal keeps the job's sizes, and the steps that it starts divide the job. */
function buildPlainVariables(
  step: Parameters<typeof buildStepVariables>[0],
  options: Options,
  pty: boolean,
) {
  if (!pty) return buildStepVariables(step, options);
  const preserving = new Options([...options.all, { name: 'preserve-env', value: '' }]);
  const variables = buildStepVariables(step, preserving);
  return {
    ...variables,
    [STEP_VARIABLE]: undefined,
    SLURM_DISTRIBUTION: options.get('distribution'),
  };
}

function reportEnd(call: SlurmContext, task: TaskView, isPlain: boolean): void {
  const { state, exitCode = 0, signal, attempt } = task;
  if (state === 'TASK_FINISHED') return;
  const status = constants.signals[signal as NodeJS.Signals] ?? exitCode << 8;
  if (toJobState(task) !== 'FAILED' || status === 0)
    call.report(`error: job ${task.number} ${toJobState(task)}: ${formatFailure(task)}`);
  // Otherwise the srun inside the job has reported its tasks.
  else if (isPlain)
    call.report(
      `error: ${attempt?.nodeName ?? attempt?.hostname}: task 0: ${formatEnd({ status })}`,
    );
}
