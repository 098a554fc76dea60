/**
 * The fields of sinfo(1). A row is a group of nodes in one partition. The group is empty if the
 * cluster has no nodes, or the filter matches none.
 */
import type { TimeLimits } from '#protocol/cluster/role-api.ts';
import { DEFAULT_PARTITION, SLURM_VERSION } from '../command.ts';
import { type Field, parseConstantFields } from '../formats.ts';
import { type Node, shortNodeStates, sumNodes } from '../nodes.ts';
import { formatHostList, formatShortDuration, formatSlurmTime } from '../values.ts';
import { formatTrackedResources } from './job-values.ts';

export interface NodeGroup {
  readonly partition: string;
  readonly timeLimits: TimeLimits;
  readonly nodes: readonly Node[];
}

/** Fields that are the same for all nodes and partitions. */
const CONSTANTS = `
  a Available AVAIL up                      g Groups GROUPS all
  h OverSubscribe OVERSUBSCRIBE NO          r Root ROOT no
  s Size JOB_SIZE 1-infinite                S AllocNodes ALLOCNODES all
  p PriorityTier PRIO_TIER 1                - Priority PRIO_TIER 1
  I PriorityJobFactor PRIO_JOB_FACTOR 1     M PreemptMode PREEMPT_MODE OFF
  u User USER Unknown                       U UserLong USER Unknown
  v Version VERSION ${SLURM_VERSION}        V Cluster CLUSTER N/A
  w Weight WEIGHT 1                         O CPUsLoad CPU_LOAD N/A
  Y Cores CORES 1                           Z Threads THREADS 1
  - Comment COMMENT (null)                  - Extra EXTRA (null)
  - Port PORT 0                             B MaxCPUsPerNode MAX_CPUS_PER_NODE UNLIMITED`;

/** Counts and lists, which never split a group. */
export const summaryFields: readonly Field<NodeGroup>[] = [
  ['D', 'Nodes', 'NODES', ({ nodes }) => nodes.length],
  [
    'N',
    'NodeList',
    'NODELIST',
    ({ nodes }) => formatHostList(nodes.map(({ hostname }) => hostname)),
  ],
  ['A', 'NodeAI', 'NODES(A/I)', (group) => countNodes(group).slice(0, 2).join('/')],
  ['F', 'NodeAIOT', 'NODES(A/I/O/T)', (group) => countNodes(group).join('/')],
  [
    'C',
    'CPUsState',
    'CPUS(A/I/O/T)',
    (group) =>
      countByUsage(
        group,
        ({ cpus }) => cpus,
        ({ idleCpus }) => idleCpus,
      ).join('/'),
  ],
];

/** Sizes, which split a group only with `--exact`. Otherwise `4+` means "4 or more". */
export const sizeFields: readonly Field<NodeGroup>[] = [
  createSizeField('c', 'CPUs', 'CPUS', ({ cpus }) => cpus),
  createSizeField('X', 'Sockets', 'SOCKETS', ({ cpus }) => cpus),
  createSizeField('z', 'SocketCoreThread', 'S:C:T', ({ cpus }) => cpus, ':1:1'),
  createSizeField('m', 'Memory', 'MEMORY', ({ memMiB }) => memMiB),
  createSizeField('e', 'FreeMem', 'FREE_MEM', ({ freeMemMiB }) => freeMemMiB),
  createSizeField('d', 'Disk', 'TMP_DISK', ({ diskMiB }) => diskMiB),
];

const getStateOrder = ({ nodes: [node] }: NodeGroup) =>
  ['down', 'idle', 'allocated', 'mixed', 'drained', 'draining'].indexOf(node?.state ?? '');

export const nodeFields: readonly Field<NodeGroup>[] = [
  [
    'P',
    'Partition',
    'PARTITION',
    ({ partition }) => (partition === DEFAULT_PARTITION ? `${partition}*` : partition),
  ],
  ['R', 'PartitionName', 'PARTITION', ({ partition }) => partition],
  [
    'l',
    'Time',
    'TIMELIMIT',
    ({ timeLimits: { longest } }) => (longest ? formatShortDuration(longest.seconds) : 'infinite'),
    ({ timeLimits }) => timeLimits.longest?.seconds ?? Number.MAX_SAFE_INTEGER,
  ],
  [
    'L',
    'DefaultTime',
    'DEFAULTTIME',
    ({ timeLimits: { defaultSeconds } }) =>
      defaultSeconds ? formatShortDuration(defaultSeconds) : 'n/a',
  ],
  ['t', 'StateCompact', 'STATE', perNode(({ state }) => shortNodeStates[state]), getStateOrder],
  ['T', 'StateLong', 'STATE', perNode(({ state }) => state), getStateOrder],
  ['', 'StateComplete', 'STATECOMPLETE', perNode((node) => listStateFlags(node).join('+'))],
  ['n', 'NodeHost', 'HOSTNAMES', perNode(({ hostname }) => hostname)],
  ['o', 'NodeAddr', 'NODE_ADDR', perNode(({ address }) => address)],
  ['G', 'Gres', 'GRES', perNode(({ gres }) => gres)],
  ['', 'GresUsed', 'GRES_USED', perNode(({ usedGres }) => usedGres)],
  ['', 'AllocMem', 'ALLOCMEM', perNode(({ memMiB, freeMemMiB }) => memMiB - freeMemMiB)],
  ['f', 'Features', 'AVAIL_FEATURES', perNode(({ features }) => features)],
  ['b', 'features_act', 'ACTIVE_FEATURES', perNode(({ features }) => features)],
  ['E', 'Reason', 'REASON', perNode(({ reason }) => reason ?? 'none')],
  ['H', 'TimeStamp', 'TIMESTAMP', perNode(({ drainedAtMs }) => formatSlurmTime(drainedAtMs))],
  ...summaryFields,
  ...sizeFields,
  ...parseConstantFields<NodeGroup>(CONSTANTS),
];

/** Slurm's base state, followed by its flags. */
export function listStateFlags({ state, idleCpus }: Node): string[] {
  if (state === 'drained') return ['idle', 'drain'];
  if (state === 'draining') return [idleCpus > 0 ? 'mixed' : 'allocated', 'drain'];
  return state === 'down' ? [state, 'not_responding'] : [state];
}

export function formatNodeResources(node: Node, part: 'total' | 'used'): string {
  const { cpus, memMiB, gpus } = node;
  const amounts =
    part === 'total'
      ? { cpu: cpus, mem: memMiB, billing: cpus, 'gres/gpu': gpus }
      : { cpu: cpus - node.idleCpus, mem: memMiB - node.freeMemMiB, 'gres/gpu': node.usedGpus };
  return formatTrackedResources(Object.entries(amounts).filter(([, amount]) => amount > 0));
}

function perNode(value: (node: Node) => string | number | undefined) {
  return ({ nodes: [node] }: NodeGroup) => (node === undefined ? 'n/a' : value(node));
}

function createSizeField(
  letter: string,
  name: string,
  header: string,
  getSize: (node: Node) => number,
  suffix = '',
): Field<NodeGroup> {
  const getLeast = ({ nodes }: NodeGroup) =>
    nodes.length > 0 ? Math.min(...nodes.map(getSize)) : 0;
  const format = (group: NodeGroup) => {
    const least = getLeast(group);
    return `${least}${group.nodes.some((node) => getSize(node) > least) ? '+' : ''}${suffix}`;
  };
  return [letter, name, header, format, getLeast];
}

function countNodes(group: NodeGroup): number[] {
  return countByUsage(
    group,
    () => 1,
    ({ state }) => Number(state === 'idle'),
  );
}

/** Returns the allocated, idle, other and total amounts. */
function countByUsage(
  { nodes }: NodeGroup,
  all: (node: Node) => number,
  idle: (node: Node) => number,
): number[] {
  const usable = nodes.filter(({ acceptsJobs }) => acceptsJobs);
  const [total, up, free] = [sumNodes(nodes, all), sumNodes(usable, all), sumNodes(usable, idle)];
  return [up - free, free, total - up, total];
}
