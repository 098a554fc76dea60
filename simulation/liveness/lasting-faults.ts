/**
 * Draws the faults that stay or recur during the liveness phase. A majority of the coords, a master
 * and an agent are *healthy*: they suffer only within `healthyLimits`. The other servers are
 * *faulty*, and the current leaders usually are among them.
 */
import type { FaultContext } from '../faults/kinds/context.ts';
import { setDisks } from '../faults/kinds/disks.ts';
import { cutLinks } from '../faults/kinds/network.ts';
import { pauseRepeatedly } from '../faults/kinds/processes.ts';
import { cutRoute, stopNatsServer } from '../faults/kinds/routes.ts';
import { GOOD_NETWORK } from '../network/settings.ts';
import type { ClusterNode } from '../nodes/node.ts';
import { GOOD_DISK } from '../world/disk.ts';
import { healthyLimits } from './bounds.ts';

export interface LastingFaults {
  readonly healthy: readonly ClusterNode[];
  /** The longest sync of a healthy disk. */
  readonly syncMs: number;
  readonly description: string;
}

/** Nothing repairs it before `FaultContext.heal`. */
type LastingFault = (context: FaultContext, node: ClusterNode) => void;

/** The faulty servers fail within this time, so that some fail amid the recovery from others. */
const ONSET_MS = 5000;
/** To the sender's NATS server, over a route, and to the receiver. */
const HOPS = 3;

const processFaults: Readonly<Record<string, LastingFault>> = {
  'is dead': ({ random }, { process }) => process.crash(random.chance(0.5) ? 'process' : 'host'),
  'is frozen': (_, { process }) => process.pause(),
  'keeps crashing': crashRepeatedly,
  'keeps pausing': (context, node) => {
    const { random } = context;
    const pauseMs = random.between(100, random.pick([500, 2000, 8000]));
    const runMs = random.pick([5, 100, 2000]);
    pauseRepeatedly(context, () => node, runMs, pauseMs);
  },
  'cannot send': (context, node) => cutLinks(context, [node], listOthers(context, node), 'out'),
  'cannot receive': (context, node) => cutLinks(context, [node], listOthers(context, node), 'in'),
  'is cut from some coords': (context, node) => {
    const coords = context.random.shuffle(context.coords.filter((coord) => coord !== node));
    for (const coord of coords.slice(context.random.below(coords.length)))
      cutLinks(context, [node], [coord]);
  },
};

/** A faulty coord may also take its disk or its host's NATS server with it. */
const coordFaults: Readonly<Record<string, LastingFault>> = {
  ...processFaults,
  'reaches only its clients': (context, node) =>
    cutLinks(
      context,
      [node],
      context.coords.filter((coord) => coord !== node),
    ),
  'has a stalling disk': ({ random }, node) =>
    setDisks([node], { ...GOOD_DISK, syncUs: [2e6, random.pick([5e6, 40e6])] }),
  'has no NATS server': (context, node) =>
    stopNatsServer(context.world, context.random, getHost(context, node)),
  'lacks a route': (context, node) =>
    cutRoute(context.world, context.random, getHost(context, node)),
};

export function startLastingFaults(
  context: FaultContext,
  healthyAgent: ClusterNode | undefined,
): LastingFaults {
  const { world, random } = context;
  const healthy = [...drawHealthy(context), ...(healthyAgent ? [healthyAgent] : [])];
  const syncMs = healthyLimits.syncMs * random.pick([0.002, 0.002, 0.1, 0.4, 0.7, 1]);
  const syncUs = [syncMs * random.pick([100, 1000]), syncMs * 1000] as const;
  setDisks(context.servers, { ...GOOD_DISK, syncUs });
  const delayMs = healthyLimits.messageDelayMs * random.pick([0.02, 0.02, 0.2, 1]);
  const hopUs = (delayMs * 1000) / HOPS;
  world.server.settings = { ...GOOD_NETWORK, latencyUs: [hopUs / 2, hopUs] };
  const parts = [`syncs of ${syncMs} ms`, `delays of ${delayMs} ms`];
  const pausingShare = random.pick([0, 0, 0.5, 1]);
  for (const node of context.servers) {
    if (!healthy.includes(node)) {
      const faults = node.kind === 'coord' ? coordFaults : processFaults;
      const [name, start] = random.pick(Object.entries(faults));
      context.later(random.between(0, ONSET_MS), () => start(context, node));
      parts.push(`${node.name} ${name}`);
    } else if (random.chance(pausingShare)) {
      const { pauseMs } = healthyLimits;
      pauseRepeatedly(context, () => node, pauseMs * random.between(1, 3), pauseMs);
      parts.push(`${node.name} pauses briefly`);
    }
  }
  const description = parts.join(', ');
  world.trace.record('faults', 'lasting', description);
  return { healthy, syncMs, description };
}

/** Returns a bare majority of the coords, and a master on one of their hosts. */
function drawHealthy(context: FaultContext): ClusterNode[] {
  const { random } = context;
  const choose = (nodes: readonly ClusterNode[], count: number, leader?: ClusterNode) => {
    const avoidsLeader = nodes.length > count && random.chance(0.7);
    return random.shuffle(nodes.filter((node) => !avoidsLeader || node !== leader)).slice(0, count);
  };
  const coords = choose(
    context.coords,
    Math.floor(context.coords.length / 2) + 1,
    context.findLeader(),
  );
  const hosts = coords.map((node) => getHost(context, node));
  const masters = context.all('master').filter((node) => hosts.includes(getHost(context, node)));
  return [...coords, ...choose(masters, 1, context.findLeadingMaster())];
}

function crashRepeatedly(context: FaultContext, node: ClusterNode): void {
  const { random } = context;
  node.process.crash('process');
  context.later(random.between(100, 2000), () => {
    node.process.start();
    context.later(random.between(100, 5000), () => crashRepeatedly(context, node));
  });
}

function listOthers({ nodes }: FaultContext, node: ClusterNode): ClusterNode[] {
  return nodes.filter((other) => other !== node);
}

function getHost({ world }: FaultContext, { name }: ClusterNode): number {
  return world.server.listHosts(name)[0]!;
}
