/**
 * sinfo(1): lists partitions and nodes. Nodes that are equal in all displayed fields share a row.
 */
import { matchesNodeName } from '../allocation.ts';
import { DEFAULT_PARTITION, type SlurmCommand } from '../command.ts';
import { type Field, formatRows, listFields, parseFormat } from '../formats.ts';
import type { Options } from '../getopt.ts';
import { listNodes, listPartitions, type Node, shortNodeStates, sumNodes } from '../nodes.ts';
import { hostList } from '../values.ts';

interface Row {
  readonly partition: string;
  readonly nodes: readonly Node[];
}

const perNode =
  (value: (node: Node) => string | number | undefined) =>
  ({ nodes: [node] }: Row) =>
    node === undefined ? 'n/a' : value(node);

const sums: readonly Field<Row>[] = [
  ['D', 'Nodes', 'NODES', ({ nodes }) => nodes.length],
  ['N', 'NodeList', 'NODELIST', ({ nodes }) => nodes.map(({ hostname }) => hostname).join()],
  [
    'F',
    'NodeAIOT',
    'NODES(A/I/O/T)',
    (row) =>
      formatUsageCounts(
        row,
        () => 1,
        ({ state }) => Number(state === 'idle'),
      ),
  ],
  [
    'C',
    'CPUsState',
    'CPUS(A/I/O/T)',
    (row) =>
      formatUsageCounts(
        row,
        ({ cpus }) => cpus,
        ({ idleCpus }) => idleCpus,
      ),
  ],
];
const fields: readonly Field<Row>[] = [
  [
    'P',
    'Partition',
    'PARTITION',
    ({ partition }) => (partition === DEFAULT_PARTITION ? `${partition}*` : partition),
  ],
  ['R', 'PartitionName', 'PARTITION', ({ partition }) => partition],
  ['a', 'Available', 'AVAIL', () => 'up'],
  ['l', 'Time', 'TIMELIMIT', () => 'infinite'],
  ['t', 'StateCompact', 'STATE', perNode(({ state }) => shortNodeStates[state])],
  ['T', 'StateLong', 'STATE', perNode(({ state }) => state)],
  ['n', 'NodeHost', 'HOSTNAMES', perNode(({ hostname }) => hostname)],
  ['c', 'CPUs', 'CPUS', perNode(({ cpus }) => cpus)],
  ['m', 'Memory', 'MEMORY', perNode(({ memMiB }) => memMiB)],
  ['e', 'FreeMem', 'FREE_MEM', perNode(({ freeMemMiB }) => freeMemMiB)],
  ['d', 'Disk', 'TMP_DISK', perNode(({ diskMiB }) => diskMiB)],
  ['G', 'Gres', 'GRES', perNode(({ gres }) => gres)],
  ['f', 'Features', 'AVAIL_FEATURES', perNode(({ features }) => features)],
  ...sums,
];

export const sinfo: SlurmCommand = {
  usage: 'sinfo [OPTIONS]',
  options:
    'e|exact o|format= O|Format= l|long N|Node n|nodes= h|noheader p|partition= t|states= s|summarize',
  ignored: 'a|all M|clusters= hide local noconvert v|verbose',
  async run(call, options) {
    const format = parseFormat(fields, options, getDefaultFormat(options));
    const hosts = options.read('nodes', hostList);
    const states = options.list('states')?.map((state) => state.toLowerCase());
    const nodes = (await listNodes(call))
      .filter((node) => hosts?.some((host) => matchesNodeName(node, host)) ?? true)
      .filter(
        ({ state }) =>
          states?.some((each) => state.startsWith(each) || shortNodeStates[state] === each) ?? true,
      );
    const single = (options.list('partition') ?? (await listPartitions(call))).flatMap(
      (partition): Row[] =>
        nodes.length === 0 && !options.has('Node')
          ? [{ partition, nodes }]
          : nodes.map((node) => ({ partition, nodes: [node] })),
    );
    const compared = listFields(format).filter((field) => !sums.includes(field));
    const groups = Map.groupBy(single, (row) =>
      JSON.stringify([
        options.has('Node') && row.nodes[0]!.agentId,
        compared.map((field) => field[3](row)),
      ]),
    );
    const rows = [...groups.values()].map((group) => ({
      partition: group[0]!.partition,
      nodes: [...new Set(group.flatMap((row) => row.nodes))],
    }));
    call.print(formatRows(format, rows, options));
  },
};

function getDefaultFormat(options: Options): string {
  if (options.has('summarize')) return '%#P %.5a %.10l %.16F  %N';
  if (options.has('Node'))
    return options.has('long') ? '%#N %.6D %#P %.11T %.4c %.8m %.8d %#G %f' : '%#N %.6D %#P %6t';
  return `%#P %.5a %.10l %.6D ${options.has('long') ? '%.11T' : '%.6t'} %N`;
}

/** Formats counts as allocated/idle/other/total. */
function formatUsageCounts(
  { nodes }: Row,
  all: (node: Node) => number,
  idle: (node: Node) => number,
): string {
  const usable = nodes.filter(({ acceptsJobs }) => acceptsJobs);
  const [total, up, free] = [sumNodes(nodes, all), sumNodes(usable, all), sumNodes(usable, idle)];
  return [up - free, free, total - up, total].join('/');
}
