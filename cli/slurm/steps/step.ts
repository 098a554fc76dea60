/**
 * srun inside a job: runs the tasks of one step on the job's resources, and exits with their
 * highest exit code.
 */
import { mkdirSync, readdirSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join, resolve } from 'node:path';
import { patternValues } from '../../../protocol/tasks/spec/file-patterns.ts';
import { STEP_VARIABLE } from '../../../protocol/tasks/spec/signals.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { selectExported } from '../../tasks/options/submit-environment.ts';
import type { SlurmContext } from '../command.ts';
import type { Options } from '../getopt.ts';
import { getOwnUser } from '../job.ts';
import { KILL_WAIT_SECONDS } from '../submission.ts';
import { limitSeconds } from '../values.ts';
import { acquireCpus } from './cpus.ts';
import { type CurrentJob, type Environment, readCurrentJob } from './current-job.ts';
import { buildStepVariables, computeLayout } from './layout.ts';
import {
  PASSED_SIGNALS,
  type StepTask,
  startLocalTask,
  type TaskEnd,
  type TaskSpec,
} from './local-task.ts';
import { RemoteNodes, startRemoteTask } from './remote-nodes.ts';
import { type Descriptors, openInput, StepFiles, TaskOutput } from './streams.ts';

/** The maximum delay of setTimeout. */
const TIMER_MS_MAX = 2 ** 31 - 1;

interface Step {
  readonly job: CurrentJob;
  readonly options: Options;
  readonly argv: readonly string[];
  /**
   * Three parallel lists with one entry per node of the step: its index in the job, its task count,
   * and its connections (none for the local node).
   */
  readonly nodes: readonly number[];
  readonly counts: readonly number[];
  readonly sockets: readonly (readonly Socket[])[];
}

interface PlannedTask {
  readonly hostname: string;
  readonly spec: TaskSpec;
  readonly descriptors: Descriptors;
  readonly socket: Socket | undefined;
}

/** No task starts until all nodes are connected and all files are open. */
export async function runStep(
  call: SlurmContext,
  options: Options,
  argv: readonly string[],
): Promise<number> {
  const { env } = call.platform;
  const job = readCurrentJob(env);
  const layout = computeLayout(job, options);
  const { counts, candidates } = layout;
  // A nested step must not wait for the CPUs that its parent step holds.
  const overlaps = options.has('overlap') || env[STEP_VARIABLE] !== undefined;
  const nodes = overlaps ? candidates.slice(0, counts.length) : await acquireCpus(job, layout);
  const remoteNodes = new RemoteNodes(call, job);
  try {
    const sockets = await Promise.all(
      nodes.map((node, at) => (node === job.node ? [] : remoteNodes.connect(node, counts[at]!))),
    );
    return await runTasks(
      call,
      options,
      planTasks({ job, options, argv, nodes, counts, sockets }, env),
    );
  } finally {
    remoteNodes.close();
  }
}

/** Returns the tasks in rank order. */
function planTasks(
  { job, options, argv, nodes, counts, sockets }: Step,
  env: Environment,
): PlannedTask[] {
  const stepId = claimStepId(job);
  const cwd = resolve(options.get('chdir') ?? '');
  const files = new StepFiles(
    options,
    cwd,
    options.has('open-mode') ? options.get('open-mode') === 'append' : job.appends,
  );
  const jobId = String(patternValues({ ...job, rank: 0 }).j);
  const common = {
    ...Object.fromEntries(
      Object.entries(env).filter(([name]) => /^(SLURM|MESOZOO_|PATH$|HOSTNAME$)/.test(name)),
    ),
    ...selectExported(env, options.get('export')),
    ...buildStepVariables(stepId, counts),
    ...(options.has('cpus-per-task') && { SLURM_CPUS_PER_TASK: options.get('cpus-per-task') }),
    SLURM_JOB_ID: jobId,
    SLURM_STEP_NODELIST: nodes.map((node) => job.hostnames[node]).join(),
    SLURM_TASK_PID: undefined,
  };
  const tasks: PlannedTask[] = [];
  for (const [at, node] of nodes.entries()) {
    const hostname = job.hostnames[node]!;
    const ranks = Array.from({ length: counts[at]! }, (_, local) => tasks.length + local);
    const values = {
      ...patternValues({ ...job, rank: node }),
      J: `${jobId}.${stepId}`,
      s: stepId,
      n: at,
      u: getOwnUser(),
      '%': '%',
    };
    for (const [local, rank] of ranks.entries()) {
      const rankVariables = {
        SLURM_PROCID: String(rank),
        SLURM_LOCALID: String(local),
        SLURM_NODEID: String(at),
        SLURM_GTIDS: ranks.join(),
        SLURMD_NODENAME: hostname,
      };
      tasks.push({
        hostname,
        spec: { argv, cwd, env: { ...common, ...rankVariables } },
        descriptors: files.open({ ...values, t: rank }),
        socket: sockets[at]![local],
      });
    }
  }
  return tasks;
}

async function runTasks(
  call: SlurmContext,
  options: Options,
  planned: readonly PlannedTask[],
): Promise<number> {
  const limitMs = (options.read('time', limitSeconds) ?? 0) * 1000;
  const tasks: StepTask[] = [];
  const signalAll = (signal: NodeJS.Signals) => {
    for (const task of tasks) task.signal(signal);
  };
  const terminate = () => {
    signalAll('SIGTERM');
    setTimeout(signalAll, KILL_WAIT_SECONDS * 1000, 'SIGKILL').unref();
  };
  for (const signal of PASSED_SIGNALS) process.on(signal, () => signalAll(signal));
  process.on('exit', () => signalAll('SIGKILL'));
  if (limitMs > 0 && limitMs < TIMER_MS_MAX) setTimeout(terminate, limitMs).unref();
  for (const [rank, task] of planned.entries())
    tasks.push(startTask(task, rank, planned.length, options));
  const inputs = tasks.map(({ stdin }, rank) => {
    const input = stdin && openInput(planned[rank]!.descriptors);
    // A read error counts as the end of input.
    if (stdin) input?.on('error', () => stdin.end()).pipe(stdin);
    return input;
  });
  const exitCodes = await Promise.all(
    tasks.map(async ({ ended }, rank) => {
      const end = await ended;
      const exitCode = 'signal' in end ? signalToExitCode(end.signal) : end.exitCode;
      if (exitCode === 0) return 0;
      call.report(`error: ${planned[rank]!.hostname}: task ${rank}: ${formatEnd(end)}`);
      if ((options.get('kill-on-bad-exit') ?? '0') !== '0') terminate();
      return exitCode;
    }),
  );
  for (const input of inputs) input?.destroy();
  return Math.max(...exitCodes);
}

function startTask(
  { spec, descriptors, socket }: PlannedTask,
  rank: number,
  tasks: number,
  options: Options,
): StepTask {
  const label = options.has('label') ? `${String(rank).padStart(String(tasks - 1).length)}: ` : '';
  const output = new TaskOutput(descriptors, label, options.has('unbuffered'));
  const task = socket
    ? startRemoteTask(socket, spec, output.onOutput)
    : startLocalTask(spec, output.onOutput, tasks === 1 && label === '' ? descriptors : undefined);
  const ended = task.ended.then((end) => {
    output.end();
    return output.error === undefined ? end : { exitCode: 1, error: output.error };
  });
  return { ...task, ended };
}

function formatEnd(end: TaskEnd): string {
  if ('signal' in end) return `Ended by ${end.signal}`;
  return end.error ?? `Exited with exit code ${end.exitCode}`;
}

/** Claims a step id atomically by creating its directory. */
function claimStepId({ directory }: CurrentJob): number {
  const steps = join(directory, 'steps');
  mkdirSync(steps, { recursive: true });
  for (let id = readdirSync(steps).length; ; id++)
    if (mkdirSync(join(steps, String(id)), { recursive: true }) !== undefined) return id;
}
