/** Computes the layout of a step: its tasks, the nodes that they may run on, and their resources. */
import {
  distributeTasks,
  genericResources,
  getTasksPerNode,
  gpuCount,
  matchesNodeName,
  readFeatureClauses,
  readHosts,
} from '../allocation.ts';
import { failUsage } from '../command.ts';
import type { Options } from '../getopt.ts';
import { dealRanks, distributionSize, gpuBinding, listPositions } from '../task-binding.ts';
import { count, countRange, integer, mebibytes } from '../values.ts';
import type { CurrentJob } from './current-job.ts';

/** The number of forwarded connections that an agent allows one client. */
const TASKS_PER_NODE_MAX = 256;

/** What a step has on one of its nodes. */
export interface NodeShare {
  readonly ranks: readonly number[];
  /** The CPUs that the step keeps from other steps. */
  readonly cpus: number;
  /** As in Slurm: all of the job's CPUs, unless the step asks for an exact number. */
  readonly reportedCpus: number;
  readonly gpus: number;
  /** Undefined unless the step requests memory. */
  readonly memMiB: number | undefined;
  /** By local id: the positions of each task's GPUs among those of the share. */
  readonly gpusByTask: readonly (readonly number[])[];
}

export interface Layout {
  readonly tasks: number;
  readonly shares: readonly NodeShare[];
  /** The nodes of the job from which the step's nodes are chosen. */
  readonly candidates: readonly number[];
  /** False if the step requests no GPUs. It then sees all of the job's, and locks none. */
  readonly ownsGpus: boolean;
}

/** Throws BAD_ARGUMENT if the step needs more than the job has. */
export function computeLayout(job: CurrentJob, options: Options): Layout {
  requireJobFeatures(job, options);
  const candidates = findCandidates(job, options);
  const { min = 1, max = candidates.length } = options.read('nodes', countRange) ?? {};
  if (min > candidates.length)
    refuseStep(
      job,
      `Requested node configuration is not available: it has ${job.hostnames.join()}`,
    );
  const named = options.has('nodes') ? undefined : readHosts(options, 'nodelist', 'nodefile');
  const nodes = Math.min(max, candidates.length, named?.length ?? max);
  const tasks = countTasks(job, options, nodes);
  const perNode = getTasksPerNode(options);
  if (perNode !== undefined && tasks > perNode * nodes)
    refuseStep(job, `${tasks} tasks do not fit on ${nodes} node(s) with ${perNode} on each`);
  const counts = distributeTasks(tasks, Math.min(nodes, tasks));
  if (counts[0]! > TASKS_PER_NODE_MAX)
    refuseStep(job, `at most ${TASKS_PER_NODE_MAX} tasks can run on one node`);
  // A step inherits the job's --cpus-per-task only if its tasks then still fit on a node.
  const cpusPerTask =
    options.read('cpus-per-task', count) ??
    (counts[0]! * job.cpusPerTask <= job.cpusPerNode ? job.cpusPerTask : 1);
  const gpus = countGpus(options, counts);
  const size = options.read('distribution', distributionSize) ?? Number.POSITIVE_INFINITY;
  const shares = dealRanks(counts, size).map((ranks, at) =>
    computeShare(job, options, ranks, cpusPerTask, gpus?.[at]),
  );
  return { tasks, shares, candidates, ownsGpus: gpus !== undefined };
}

/** Throws BAD_ARGUMENT. */
export function refuseStep({ number }: CurrentJob, reason: string): never {
  return failUsage(`Unable to create step for job ${number}: ${reason}`);
}

/**
 * A step does not know the attributes of its job's nodes. It can therefore require only what its
 * job has required of all of them. A job that release 1.4 has submitted does not record that.
 */
function requireJobFeatures(job: CurrentJob, options: Options): void {
  const isRequired = (clause: readonly string[]) =>
    job.features?.some((own) => own.every((feature) => clause.includes(feature))) ?? true;
  const missing = readFeatureClauses(options).find((clause) => !isRequired(clause));
  if (missing !== undefined)
    refuseStep(
      job,
      `the step requires ${missing.join('|')}, and its job does not; request that for the job, or choose the step's nodes with --nodelist`,
    );
}

function findCandidates(job: CurrentJob, options: Options): number[] {
  const included = readHosts(options, 'nodelist', 'nodefile');
  const excluded = readHosts(options, 'exclude');
  const first = options.read('relative', integer) ?? 0;
  const nodes = job.hostnames.map((hostname, node) => ({ hostname, host: job.hosts[node] }));
  const foreign = included?.find((name) => !nodes.some((each) => matchesNodeName(each, name)));
  if (foreign !== undefined)
    refuseStep(job, `Requested node configuration is not available: ${foreign} is not in the job`);
  return nodes.flatMap((each, node) => {
    const isIn = (names?: string[]) => names?.some((name) => matchesNodeName(each, name));
    return node >= first && isIn(included) !== false && !isIn(excluded) ? [node] : [];
  });
}

function countTasks(job: CurrentJob, options: Options, nodes: number): number {
  const named = options.read('ntasks', count);
  const perNode = getTasksPerNode(options);
  const perGpu = options.read('ntasks-per-gpu', count);
  if (named !== undefined || perNode !== undefined) return named ?? perNode! * nodes;
  if (perGpu !== undefined && job.tasks === undefined && job.gpusPerNode > 0) {
    const gpus = countGpus(options, Array(nodes).fill(1), false);
    return perGpu * (gpus?.reduce((sum, each) => sum + each) || job.gpusPerNode * nodes);
  }
  // The job was submitted without --ntasks.
  if (job.tasks === undefined) return (job.tasksPerNode ?? 1) * nodes;
  // Where Slurm would refuse all of the job's tasks on some of its nodes, those nodes' share runs.
  const fits = job.tasks * job.cpusPerTask <= nodes * job.cpusPerNode;
  return fits && job.tasksPerNode === undefined
    ? job.tasks
    : Math.ceil((job.tasks * nodes) / job.hostnames.length);
}

/** Returns the GPUs on each node, or undefined if the step does not say how many it needs. */
function countGpus(
  options: Options,
  counts: readonly number[],
  byTasks = true,
): number[] | undefined {
  const resources = options.read('gres', genericResources);
  const [custom] =
    Object.entries(resources ?? {}).find(([name, amount]) => name !== 'gpu' && amount > 0) ?? [];
  if (custom !== undefined)
    failUsage(
      `--gres=${custom}: steps cannot divide a custom resource; request it only for the job, whose steps then share it`,
    );
  const total = options.read('gpus', gpuCount);
  const perNode = options.read('gpus-per-node', gpuCount) ?? (resources && (resources.gpu ?? 0));
  const perTask = options.read('gpus-per-task', gpuCount);
  const tasksPerGpu = byTasks ? options.read('ntasks-per-gpu', count) : undefined;
  if ((total ?? perNode ?? perTask ?? tasksPerGpu) === undefined) return undefined;
  // `--gres=none` also overrides what the step inherits from its job.
  if (perNode === 0) return counts.map(() => 0);
  const spread = distributeTasks(total ?? 0, counts.length);
  return counts.map((tasks, at) =>
    Math.max(
      spread[at]!,
      perNode ?? 0,
      (perTask ?? 0) * tasks,
      Math.ceil(tasks / (tasksPerGpu ?? Number.POSITIVE_INFINITY)),
    ),
  );
}

function computeShare(
  job: CurrentJob,
  options: Options,
  ranks: readonly number[],
  cpusPerTask: number,
  ownGpus: number | undefined,
): NodeShare {
  const gpus = ownGpus ?? job.gpusPerNode;
  if (gpus > job.gpusPerNode)
    refuseStep(
      job,
      `Invalid generic resource (gres) specification: it has ${job.gpusPerNode} gpu(s) on a node, and the step needs ${gpus}`,
    );
  const cpus = Math.max(
    ranks.length * cpusPerTask,
    (options.read('cpus-per-gpu', count) ?? 0) * gpus,
  );
  if (cpus > job.cpusPerNode && !job.overcommits && !options.has('overcommit'))
    refuseStep(
      job,
      `More processors requested than permitted: it has ${job.cpusPerNode} on a node; --overcommit shares them`,
    );
  const times = { mem: 1, 'mem-per-cpu': Math.min(cpus, job.cpusPerNode), 'mem-per-gpu': gpus };
  const memOption = options.last(...Object.keys(times))?.name as keyof typeof times | undefined;
  const memMiB = (memOption && options.read(memOption, mebibytes)! * times[memOption]) || undefined;
  if ((memMiB ?? 0) > (job.memMiBPerNode ?? Number.POSITIVE_INFINITY))
    refuseStep(
      job,
      `Memory required by task is not available: it has ${job.memMiBPerNode}M on a node`,
    );
  const bind = options.read('gpu-bind', gpuBinding) ?? getDefaultBinding(options);
  const gpusByTask = ranks.map((_, localId) => (gpus === 0 ? [] : bind(localId, gpus)));
  if (gpusByTask.flat().some((position) => position >= gpus))
    refuseStep(
      job,
      `--gpu-bind names a gpu that the step lacks: it has 0 to ${gpus - 1} on a node`,
    );
  const isExact = options.last('exact', 'exclusive', 'cpus-per-task') !== undefined;
  const reportedCpus = Math.min(isExact ? cpus : Infinity, job.cpusPerNode);
  return { ranks, cpus, reportedCpus, gpus, memMiB, gpusByTask };
}

function getDefaultBinding(options: Options) {
  const perTask = options.read('gpus-per-task', gpuCount);
  const perGpu = options.read('ntasks-per-gpu', count);
  return (
    gpuBinding.read(perTask ? `per_task:${perTask}` : `single:${perGpu}`) ??
    ((_: number, gpus: number) => listPositions(gpus))
  );
}
