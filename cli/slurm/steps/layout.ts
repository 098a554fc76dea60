/**
 * Computes the layout of a step: its number of tasks, the nodes that they may run on, and their
 * SLURM_* variables.
 */
import { STEP_VARIABLE } from '../../../protocol/tasks/spec/signals.ts';
import { distributeTasks, getTasksPerNode, matchesNodeName } from '../allocation.ts';
import { failUsage } from '../command.ts';
import type { Options } from '../getopt.ts';
import { count, countRange, formatCounts, hostList, integer } from '../values.ts';
import type { CurrentJob } from './current-job.ts';

/** The number of forwarded connections that an agent allows one client. */
const TASKS_PER_NODE_MAX = 256;

export interface Layout {
  /** The number of tasks on each node of the step. */
  readonly counts: readonly number[];
  /** The nodes of the job from which the step's nodes are chosen. */
  readonly candidates: readonly number[];
  readonly cpusPerTask: number;
}

/** Throws BAD_ARGUMENT if the step needs more than the job has. */
export function computeLayout(job: CurrentJob, options: Options): Layout {
  const unable = (reason: string) =>
    failUsage(`Unable to create step for job ${job.number}: ${reason}`);
  const [included, excluded] = [
    options.read('nodelist', hostList),
    options.read('exclude', hostList),
  ];
  const first = options.read('relative', integer) ?? 0;
  const candidates = job.hostnames.flatMap((hostname, node) => {
    const isIn = (names?: string[]) => names?.some((name) => matchesNodeName({ hostname }, name));
    return node >= first && isIn(included) !== false && !isIn(excluded) ? [node] : [];
  });
  const { min = 1, max = included?.length ?? candidates.length } =
    options.read('nodes', countRange) ?? {};
  if (min > candidates.length)
    unable(`Requested node configuration is not available: it has ${job.hostnames.join()}`);
  const nodes = Math.min(max, candidates.length);
  const perNode = getTasksPerNode(options);
  const defaultTasks =
    job.tasks === undefined
      ? (job.tasksPerNode ?? 1) * nodes
      : Math.ceil((job.tasks * nodes) / job.hostnames.length);
  const tasks =
    options.read('ntasks', count) ?? (perNode === undefined ? defaultTasks : perNode * nodes);
  const counts = distributeTasks(tasks, Math.min(nodes, tasks));
  const fullest = counts[0]!;
  const cpusPerTask =
    options.read('cpus-per-task', count) ??
    (fullest * job.cpusPerTask <= job.cpusPerNode ? job.cpusPerTask : 1);
  if (fullest * cpusPerTask > job.cpusPerNode && !job.overcommits && !options.has('overcommit'))
    unable(
      `More processors requested than permitted: it has ${job.cpusPerNode} on a node; --overcommit shares them`,
    );
  if (fullest > TASKS_PER_NODE_MAX)
    unable(`at most ${TASKS_PER_NODE_MAX} tasks can run on one node`);
  return { counts, candidates, cpusPerTask };
}

/** The variables that are the same for all tasks of the step. */
export function buildStepVariables(
  stepId: number,
  counts: readonly number[],
): Record<string, string> {
  const [step, nodes, perNode] = [String(stepId), String(counts.length), formatCounts(counts)];
  const tasks = String(counts.reduce((sum, each) => sum + each));
  return {
    [STEP_VARIABLE]: step,
    SLURM_STEP_ID: step,
    SLURM_STEPID: step,
    SLURM_NTASKS: tasks,
    SLURM_NPROCS: tasks,
    SLURM_STEP_NUM_TASKS: tasks,
    SLURM_NNODES: nodes,
    SLURM_STEP_NUM_NODES: nodes,
    SLURM_TASKS_PER_NODE: perNode,
    SLURM_STEP_TASKS_PER_NODE: perNode,
  };
}
