/**
 * srun inside a job: runs the tasks of one step on the job's resources, and exits with their
 * highest exit code.
 */
import { spawnSync } from 'node:child_process';
import { basename, resolve } from 'node:path';
import type { Duplex } from 'node:stream';
import { patternValues } from '#protocol/tasks/spec/file-patterns.ts';
import { MPICH_VARIABLES, PMI_VARIABLES } from '#protocol/tasks/spec/mpi.ts';
import { STEP_VARIABLE } from '#protocol/tasks/spec/signals.ts';
import { selectExported } from '../../tasks/options/submit-environment.ts';
import { failUsage, type SlurmContext } from '../command.ts';
import type { Options } from '../getopt.ts';
import { getOwnUser } from '../job.ts';
import { FAILED_STATUS } from '../pmi/server.ts';
import { toPmixHostname } from '../pmix/messages.ts';
import { probeLibrary } from '../pmix/server-process.ts';
import { ENTER_VARIABLE } from '../prologue.ts';
import { OPEN_FILES_VARIABLE, type ResourceLimits, selectPropagated } from '../resource-limits.ts';
import { limitSeconds } from '../values.ts';
import { type CurrentJob, deriveToken, type Environment } from './current-job.ts';
import { computeLayout, type Layout, refuseStep } from './layout.ts';
import { PMI_DESCRIPTOR } from './local-task.ts';
import { acquireResources, type Placement, placeOverlapping } from './locks.ts';
import { recordEnd, recordStart } from './recorder.ts';
import { probeRemoteLibrary, RemoteNodes } from './remote-nodes.ts';
import { waitOutOutage } from './resumable-exec.ts';
import { type PlannedTask, runTasks, toExitCode } from './run-tasks.ts';
import { planCommands, readImmediateMs } from './step-options.ts';
import { buildStepVariables, findOwnAddress } from './step-variables.ts';
import { StepFiles } from './streams.ts';

/** What the tasks inherit from the srun that the user called. */
export interface Caller {
  readonly env: Environment;
  readonly cwd: string;
  readonly umask: number;
  readonly limits: ResourceLimits;
}

interface Step {
  readonly job: CurrentJob;
  readonly options: Options;
  readonly caller: Caller;
  readonly layout: Layout;
  /** By rank. */
  readonly commands: readonly (readonly string[])[];
  /** These two have an entry for each share of the layout. The local node has no connections. */
  readonly placements: readonly Placement[];
  readonly sockets: readonly (readonly Duplex[])[];
}

/** No task starts until all nodes are connected and all files are open. */
export async function runStep(
  call: SlurmContext,
  job: CurrentJob,
  given: Options,
  words: readonly string[],
  caller: Caller,
): Promise<number> {
  const { options, expand } = planCommands(given, words, caller.cwd, job.tasks !== undefined);
  const layout = computeLayout(job, options);
  const commands = expand(layout.tasks);
  const placements = await place(job, options, layout, caller);
  const remoteNodes = new RemoteNodes(call, job);
  try {
    if (options.get('mpi')?.startsWith('pmix'))
      await requirePmix(job, placements, remoteNodes, selectVariables(caller.env, options));
    const sockets = await Promise.all(
      placements.map(({ node }, at) =>
        node === job.node ? [] : remoteNodes.connect(node, layout.shares[at]!.ranks.length),
      ),
    );
    const step = { job, options, caller, layout, commands, placements, sockets };
    return await runRecorded(call, step, options.get('job-name') || basename(words[0]!));
  } finally {
    remoteNodes.close();
  }
}

async function place(
  job: CurrentJob,
  options: Options,
  layout: Layout,
  { env }: Caller,
): Promise<Placement[]> {
  // A terminal is passed to task 0 as a file descriptor, so that task must run on this node.
  if (options.has('pty') && process.stdin.isTTY) {
    if (!layout.candidates.includes(job.node))
      refuseStep(
        job,
        `--pty needs task 0 on ${job.hostnames[job.node]}; for a terminal on another node, run: mesozoo exec -it --rank ${layout.candidates[0]} ${job.number} bash`,
      );
    if (layout.shares.length === 1) layout = { ...layout, candidates: [job.node] };
  }
  // A nested step must not wait for the resources that its parent step holds.
  if (options.has('overlap') || env[STEP_VARIABLE] !== undefined) return placeOverlapping(layout);
  return (
    (await acquireResources(job, layout, readImmediateMs(options))) ??
    refuseStep(job, 'Requested nodes are busy')
  );
}

/** Rejects with BAD_ARGUMENT unless every node has libpmix. */
async function requirePmix(
  job: CurrentJob,
  placements: readonly Placement[],
  remoteNodes: RemoteNodes,
  env: Environment,
): Promise<void> {
  const probe = async (node: number) =>
    node === job.node
      ? (await probeLibrary(env)).error
      : probeRemoteLibrary((await remoteNodes.connect(node, 1))[0]!, env);
  const errors = await Promise.all(placements.map(({ node }) => probe(node)));
  const at = errors.findIndex((error) => error !== undefined);
  if (at >= 0) failUsage(`--mpi=pmix: node ${job.hostnames[placements[at]!.node]}: ${errors[at]}`);
}

async function runRecorded(call: SlurmContext, step: Step, name: string): Promise<number> {
  const { job, options, layout, placements } = step;
  const start = {
    name,
    nodes: placements.map(({ node }) => node),
    shares: layout.shares,
    limitSeconds: options.read('time', limitSeconds) ?? 0,
  };
  const record = await waitOutOutage(call, () => recordStart(job, start));
  let result = { ends: [{ status: FAILED_STATUS }], timedOut: false };
  try {
    const tasks = planTasks(step, record.id);
    runHook(step, 'prolog', tasks[0]!);
    result = await runTasks(call, options, tasks, `${job.id}.${record.id}`);
    runHook(step, 'epilog', tasks[0]!);
    return Math.max(...result.ends.map(toExitCode));
  } finally {
    await recordEnd(job, record, result.ends, result.timedOut).catch(({ message }: Error) =>
      call.report(`warning: the end of step ${record.id} is not recorded: ${message}`),
    );
  }
}

/** Runs the program of `--prolog` or `--epilog` with the step's command as its arguments. */
function runHook(
  { options, caller }: Step,
  name: 'prolog' | 'epilog',
  { spec }: PlannedTask,
): void {
  const program = options.get(name) ?? 'none';
  if (program === 'none') return;
  const { cwd } = caller;
  const { error } = spawnSync(program, spec.argv, { cwd, env: spec.env, stdio: 'inherit' });
  if (error !== undefined) failUsage(`--${name}: ${error.message}`);
}

/** Returns the tasks in rank order. */
function planTasks(step: Step, id: number): PlannedTask[] {
  const { job, options, caller, layout, placements } = step;
  const cwd = resolve(caller.cwd, options.get('chdir') ?? '');
  const files = new StepFiles(options, cwd, job.appends);
  const env = buildEnvironment(step, id);
  const [prolog = '', epilog = ''] = [options.get('task-prolog'), options.get('task-epilog')];
  const limits = selectPropagated(caller.limits, options);
  // A single task is a complete world without a server.
  const hasPmi = options.has('mpi') ? options.get('mpi') !== 'none' : layout.tasks > 1;
  const pmiName = deriveToken(job, `step ${id}`).slice(0, 16);
  // Unlike the name above, which appears in /dev/shm, this is secret: it protects the PMIx ports.
  const namespace = deriveToken(job, `namespace ${id}`).slice(0, 32);
  const tasks: PlannedTask[] = [];
  for (const [at, { node, gpus }] of placements.entries()) {
    const { ranks, reportedCpus, gpusByTask } = layout.shares[at]!;
    const hostname = job.hostnames[node]!;
    const values = {
      ...patternValues({ ...job, rank: node }),
      J: `${job.id}.${id}`,
      s: id,
      n: at,
      u: getOwnUser(),
      '%': '%',
    };
    for (const [localId, rank] of ranks.entries()) {
      const ownVariables = {
        SLURM_PROCID: String(rank),
        SLURM_LOCALID: String(localId),
        SLURM_NODEID: String(at),
        SLURM_GTIDS: ranks.join(),
        SLURMD_NODENAME: hostname,
        SLURM_TOPOLOGY_ADDR: hostname,
        SLURM_CPUS_ON_NODE: String(reportedCpus),
        SLURM_GPUS_ON_NODE: gpus.length > 0 ? String(gpus.length) : undefined,
        ...(hasPmi && {
          PMI_FD: String(PMI_DESCRIPTOR),
          PMI_RANK: String(rank),
          PMI_SIZE: String(layout.tasks),
          PMI_JOBID: pmiName,
          PMIX_NAMESPACE: namespace,
          PMIX_HOSTNAME: toPmixHostname(hostname),
          ...MPICH_VARIABLES,
        }),
      };
      const spec = {
        ...{ cwd, umask: caller.umask, limits, prolog, epilog },
        argv: step.commands[rank]!,
        env: { ...env, ...ownVariables },
        ...(job.gpusPerNode > 0 && { gpus: gpusByTask[localId]!.map((each) => gpus[each]!) }),
      };
      const descriptors = files.open({ ...values, t: rank });
      tasks[rank] = { hostname, spec, descriptors, socket: step.sockets[at]![localId] };
    }
  }
  return tasks;
}

function buildEnvironment(step: Step, id: number): Environment {
  const { job, options, caller, layout, placements } = step;
  const { env, umask } = caller;
  const counts = layout.shares.map(({ ranks }) => ranks.length);
  return {
    ...selectVariables(env, options),
    ...buildStepVariables({ id, counts, umask, address: findOwnAddress(job.hosts) }, options),
    SLURM_JOB_ID: job.id,
    SLURM_STEP_NODELIST: placements.map(({ node }) => job.hostnames[node]).join(),
    [OPEN_FILES_VARIABLE]: undefined,
    [ENTER_VARIABLE]: undefined,
  };
}

/** Returns what the tasks inherit. A nested step is no part of its parent's MPI world. */
function selectVariables(env: Environment, options: Options): Environment {
  const always = /^(SLURM|MESOZOO_|(PATH|HOSTNAME|TMPDIR|(CUDA|NVIDIA)_VISIBLE_DEVICES)$)/;
  const selected = [
    ...Object.entries(env).filter(([name]) => always.test(name)),
    ...Object.entries(selectExported(env, options.get('export'))),
  ];
  return Object.fromEntries(selected.filter(([name]) => !PMI_VARIABLES.test(name)));
}
