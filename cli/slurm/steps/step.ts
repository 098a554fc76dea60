/** srun inside a job: starts the tasks of one step within what the job holds, and ends as the worst of them. */
import { mkdirSync, readdirSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join, resolve } from 'node:path';
import { patternValues } from '../../../protocol/tasks/spec/file-patterns.ts';
import { STEP_VARIABLE } from '../../../protocol/tasks/spec/signals.ts';
import { exitCodeOfSignal } from '../../core/exit-codes.ts';
import { exported } from '../../tasks/options/callers-world.ts';
import type { Call } from '../call.ts';
import type { Options } from '../getopt.ts';
import { ownUser } from '../job.ts';
import { KILL_WAIT_SECONDS } from '../submission.ts';
import { limitSeconds } from '../values.ts';
import { takeCpus } from './cpus.ts';
import { layoutOf, stepVariables } from './layout.ts';
import {
  PASSED_SIGNALS,
  type StepTask,
  startLocalTask,
  type TaskEnd,
  type TaskOrder,
} from './local-task.ts';
import { OtherNodes, startRemoteTask } from './other-nodes.ts';
import { type Environment, type OwnJob, ownJob } from './own-job.ts';
import { type Descriptors, inputOf, StepFiles, TaskOutput } from './streams.ts';

/** A timer holds no more. */
const TIMER_MS_MAX = 2 ** 31 - 1;

interface Step {
  readonly job: OwnJob;
  readonly options: Options;
  readonly argv: readonly string[];
  /** For each of its nodes: which of the job it is, how many tasks it has, and their connections unless it is this one. */
  readonly nodes: readonly number[];
  readonly counts: readonly number[];
  readonly sockets: readonly (readonly Socket[])[];
}

interface PlannedTask {
  readonly hostname: string;
  readonly order: TaskOrder;
  readonly descriptors: Descriptors;
  readonly socket: Socket | undefined;
}

/** No task starts before all nodes have answered and all files are open. */
export async function runStep(
  call: Call,
  options: Options,
  argv: readonly string[],
): Promise<number> {
  const { env } = call.surroundings;
  const job = ownJob(env);
  const layout = layoutOf(job, options);
  const { counts, candidates } = layout;
  // A step inside a step would wait for the cpus of that one.
  const overlaps = options.has('overlap') || env[STEP_VARIABLE] !== undefined;
  const nodes = overlaps ? candidates.slice(0, counts.length) : await takeCpus(job, layout);
  const others = new OtherNodes(call, job);
  try {
    const sockets = await Promise.all(
      nodes.map((node, at) => (node === job.node ? [] : others.reach(node, counts[at]!))),
    );
    return await runTasks(
      call,
      options,
      planTasks({ job, options, argv, nodes, counts, sockets }, env),
    );
  } finally {
    others.close();
  }
}

/** By rank. */
function planTasks(
  { job, options, argv, nodes, counts, sockets }: Step,
  env: Environment,
): PlannedTask[] {
  const stepId = nextStepId(job);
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
    ...exported(env, options.get('export')),
    ...stepVariables(stepId, counts),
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
      u: ownUser(),
      '%': '%',
    };
    for (const [local, rank] of ranks.entries()) {
      const own = {
        SLURM_PROCID: String(rank),
        SLURM_LOCALID: String(local),
        SLURM_NODEID: String(at),
        SLURM_GTIDS: ranks.join(),
        SLURMD_NODENAME: hostname,
      };
      tasks.push({
        hostname,
        order: { argv, cwd, env: { ...common, ...own } },
        descriptors: files.open({ ...values, t: rank }),
        socket: sockets[at]![local],
      });
    }
  }
  return tasks;
}

async function runTasks(
  call: Call,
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
    tasks.push(start(task, rank, planned.length, options));
  const inputs = tasks.map(({ stdin }, rank) => {
    const input = stdin && inputOf(planned[rank]!.descriptors);
    // What cannot be read has nothing more to say.
    if (stdin) input?.on('error', () => stdin.end()).pipe(stdin);
    return input;
  });
  const exitCodes = await Promise.all(
    tasks.map(async ({ ended }, rank) => {
      const end = await ended;
      const exitCode = 'signal' in end ? exitCodeOfSignal(end.signal) : end.exitCode;
      if (exitCode === 0) return 0;
      call.note(`error: ${planned[rank]!.hostname}: task ${rank}: ${endText(end)}`);
      if ((options.get('kill-on-bad-exit') ?? '0') !== '0') terminate();
      return exitCode;
    }),
  );
  for (const input of inputs) input?.destroy();
  return Math.max(...exitCodes);
}

function start(
  { order, descriptors, socket }: PlannedTask,
  rank: number,
  tasks: number,
  options: Options,
): StepTask {
  const label = options.has('label') ? `${String(rank).padStart(String(tasks - 1).length)}: ` : '';
  const output = new TaskOutput(descriptors, label, options.has('unbuffered'));
  const task = socket
    ? startRemoteTask(socket, order, output.take)
    : startLocalTask(order, output.take, tasks === 1 && label === '' ? descriptors : undefined);
  const ended = task.ended.then((end) => {
    output.end();
    return output.problem === undefined ? end : { exitCode: 1, problem: output.problem };
  });
  return { ...task, ended };
}

function endText(end: TaskEnd): string {
  if ('signal' in end) return `Ended by ${end.signal}`;
  return end.problem ?? `Exited with exit code ${end.exitCode}`;
}

/** Whoever makes the directory of that number has it. */
function nextStepId({ directory }: OwnJob): number {
  const steps = join(directory, 'steps');
  mkdirSync(steps, { recursive: true });
  for (let id = readdirSync(steps).length; ; id++)
    if (mkdirSync(join(steps, String(id)), { recursive: true }) !== undefined) return id;
}
