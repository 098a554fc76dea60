/**
 * sinfo(1): lists partitions and nodes. Nodes that are equal in all displayed fields share a row.
 */
import { resolveTimeLimits } from '#protocol/cluster/role-api.ts';
import { matchesNodeName } from '../allocation.ts';
import {
  failUsage,
  NO_DEBUG_OUTPUT,
  NO_FEDERATION,
  NO_HIDDEN_PARTITIONS,
  type SlurmCommand,
  type SlurmContext,
} from '../command.ts';
import {
  DOCUMENT_OPTIONS,
  describeNode,
  formatDocument,
  wantsDocument,
} from '../fields/documents.ts';
import {
  listStateFlags,
  type NodeGroup,
  nodeFields,
  sizeFields,
  summaryFields,
} from '../fields/node-fields.ts';
import { formatRows, listFields, parseFormat, parseOrder, sortRows } from '../formats.ts';
import type { Options } from '../getopt.ts';
import {
  listNodes,
  listPartitions,
  type Node,
  readRoleSettings,
  shortNodeStates,
} from '../nodes.ts';
import { hostList } from '../values.ts';
import { addVariables, printListing } from './listing.ts';

/** The states that `--states` accepts. No node is ever in those after `no_respond`. */
const STATES =
  `idle mixed allocated down drain drained draining no_respond cloud completing fail future maint npc
  perfctrs planned power_down powered_down powering_down powering_up reboot_issued reboot_requested reserved resv futr
  unknown`.split(/\s+/);

export const sinfo: SlurmCommand = {
  usage: 'sinfo [OPTIONS]',
  options: `d|dead e|exact o|format= O|Format= i|iterate= R|list-reasons l|long N|Node n|nodes= h|noheader p|partition=
    T|reservation r|responding S|sort= t|states= s|summarize ${DOCUMENT_OPTIONS} M|clusters=`,
  ignored: {
    'a|all hide': NO_HIDDEN_PARTITIONS,
    'federation local': NO_FEDERATION,
    noconvert: 'sizes are always in MiB',
    'v|verbose': NO_DEBUG_OUTPUT,
  },
  run(call, commandLine) {
    const options = addVariables(call, commandLine, {
      SINFO_FORMAT: 'format',
      SINFO_PARTITION: 'partition',
      SINFO_SORT: 'sort',
    });
    return printListing(call, options, () => list(call, options));
  },
};

async function list(call: SlurmContext, options: Options): Promise<string[]> {
  if (options.has('reservation')) return ['No reservations in the system'];
  const format = parseFormat(nodeFields, options, getDefaultFormat(options));
  const isByNode = options.has('Node');
  // `#P` is the order in which the partitions are listed.
  const keys = options.list('sort') ?? (isByNode ? [] : ['#P', '-t']);
  const nodes = (await listNodes(call)).filter(createNodeFilter(options));
  const partitions = await listPartitions(call, options.list('partition'));
  if (wantsDocument(options))
    return formatDocument(options, 'controller', {
      nodes: nodes.map((node) => describeNode(node, partitions)),
    });
  const order = parseOrder<NodeGroup>(
    [['#P', '', '', ({ partition }) => partitions.indexOf(partition)], ...nodeFields],
    keys,
  );
  const getSettings = await readRoleSettings(call);
  const listGroups = (some: Node[]) =>
    partitions.map((partition) => ({
      partition,
      timeLimits: resolveTimeLimits(partition, getSettings),
      nodes: some,
    }));
  // If the cluster has no nodes, or the filter matches none, each partition still gets a row.
  const single =
    nodes.length === 0 && !isByNode && !options.has('list-reasons')
      ? listGroups(nodes)
      : nodes.flatMap((node) => listGroups([node]));
  const compared = listFields(format).filter(
    (field) =>
      !summaryFields.includes(field) && (options.has('exact') || !sizeFields.includes(field)),
  );
  const groups = Map.groupBy(single, (row) =>
    JSON.stringify([isByNode && row.nodes[0]!.agentId, compared.map((field) => field[3](row))]),
  );
  const rows = [...groups.values()].map((group) => ({
    ...group[0]!,
    nodes: [...new Set(group.flatMap((row) => row.nodes))],
  }));
  return formatRows(format, sortRows(order, rows), options);
}

/** Throws BAD_ARGUMENT. */
function createNodeFilter(options: Options): (node: Node) => boolean {
  const hosts = options.read('nodes', hostList);
  const alternatives = options.list('states')?.map((word) => word.split('&').map(parseState));
  const hasState = (node: Node, state: string) =>
    [node.state, ...listStateFlags(node)].includes(state.replace('no_respond', 'not_responding'));
  return (node) =>
    ![
      hosts?.some((host) => matchesNodeName(node, host)),
      alternatives?.some((states) =>
        states.every((state) => state === 'all' || hasState(node, state)),
      ),
      !options.has('dead') || node.state === 'down',
      !options.has('responding') || node.state !== 'down',
      !options.has('list-reasons') || node.reason !== undefined,
    ].includes(false);
}

function parseState(word: string): string {
  const text = word.toLowerCase();
  if (text === shortNodeStates.draining) return 'draining';
  return (
    ['all', ...STATES].find((state) => state === text) ??
    STATES.find((state) => state.startsWith(text)) ??
    failUsage(`Bad state string: "${word}"; supported: ${STATES.join()}`)
  );
}

function getDefaultFormat(options: Options): string {
  const isLong = options.has('long');
  if (options.has('summarize')) return '%#P %.5a %.10l %.16F %N';
  if (options.has('list-reasons')) return isLong ? '%20E %12U %19H %6t %N' : '%20E %9u %19H %N';
  if (options.has('Node'))
    return isLong ? '%#N  %.6D %.#P %.11T %4c %.8z %.6m %.8d %.6w %.8f %20E' : '%#N  %.6D %.#P %6t';
  return `%#P %.5a %.10l ${isLong ? '%.10s %.4r %.8h %.10g %.6D %.11T' : '%.6D %.6t'} %N`;
}
