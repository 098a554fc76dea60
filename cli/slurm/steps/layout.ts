/** How many tasks a step has, on which of its job's nodes they may run, and what each is told of that. */
import { STEP_VARIABLE } from '../../../protocol/tasks/spec/signals.ts';
import { isCalled, spread, tasksPerNodeOf } from '../allocation.ts';
import { refuse } from '../call.ts';
import type { Options } from '../getopt.ts';
import { count, countRange, countsText, hostList, integer } from '../values.ts';
import type { OwnJob } from './own-job.ts';

/** As many as an agent gives connections to one client. */
const TASKS_PER_NODE_MAX = 256;

export interface Layout {
  /** Of tasks, for each node of the step. */
  readonly counts: readonly number[];
  /** Nodes of the job, of which it takes as many. */
  readonly candidates: readonly number[];
  readonly cpusPerTask: number;
}

/** Throws BAD_ARGUMENT for more than the job has. */
export function layoutOf(job: OwnJob, options: Options): Layout {
  const unable = (why: string) => refuse(`Unable to create step for job ${job.number}: ${why}`);
  const [wanted, excluded] = [
    options.read('nodelist', hostList),
    options.read('exclude', hostList),
  ];
  const first = options.read('relative', integer) ?? 0;
  const candidates = job.hostnames.flatMap((hostname, node) => {
    const isIn = (names?: string[]) => names?.some((name) => isCalled({ hostname }, name));
    return node >= first && isIn(wanted) !== false && !isIn(excluded) ? [node] : [];
  });
  const { least = 1, most = wanted?.length ?? candidates.length } =
    options.read('nodes', countRange) ?? {};
  if (least > candidates.length)
    unable(`Requested node configuration is not available: it has ${job.hostnames.join()}`);
  const nodes = Math.min(most, candidates.length);
  const perNode = tasksPerNodeOf(options);
  const ofJob =
    job.tasks === undefined
      ? (job.tasksPerNode ?? 1) * nodes
      : Math.ceil((job.tasks * nodes) / job.hostnames.length);
  const tasks = options.read('ntasks', count) ?? (perNode === undefined ? ofJob : perNode * nodes);
  const counts = spread(tasks, Math.min(nodes, tasks));
  const fullest = counts[0]!;
  const cpusPerTask =
    options.read('cpus-per-task', count) ??
    (fullest * job.cpusPerTask <= job.cpusPerNode ? job.cpusPerTask : 1);
  if (fullest * cpusPerTask > job.cpusPerNode && !job.overcommits && !options.has('overcommit'))
    unable(
      `More processors requested than permitted: it has ${job.cpusPerNode} on a node; --overcommit shares them`,
    );
  if (fullest > TASKS_PER_NODE_MAX) unable(`${TASKS_PER_NODE_MAX} tasks on a node are the most`);
  return { counts, candidates, cpusPerTask };
}

/** The same for all its tasks. */
export function stepVariables(stepId: number, counts: readonly number[]): Record<string, string> {
  const [step, nodes, perNode] = [String(stepId), String(counts.length), countsText(counts)];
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
