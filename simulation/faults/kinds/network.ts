/** Faults that cut links and connections, or make the whole network worse. */
import type { NetworkSettings } from '../../network/settings.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import type { Fault, FaultContext } from './context.ts';
import { cutRoute, stopNatsServer } from './routes.ts';

/** `out` drops what the first side sends, and `in` what it would receive. */
const directions = ['both', 'both', 'out', 'in'] as const;
type Direction = (typeof directions)[number];

/** `usual` are the run's conditions between storms. */
export function createNetworkFaults(
  context: FaultContext,
  usual: NetworkSettings,
  lockTimeoutsMs: readonly number[],
) {
  const { nodes, random, world } = context;
  return {
    partition: (target) => partition(context, target),
    isolateLeader: () => isolate(context, context.findLeader()),
    isolateEachLeader: createLeaderChanges(context),
    cutFollower: (target) => cutFollower(context, target),
    isolateNode: (target) => isolate(context, context.pick(nodes, target)),
    isolateHolder: (target) => isolateHolder(context, Math.max(...lockTimeoutsMs), target),
    cutOneWay: (target) => cutOneWay(context, context.pick(nodes, target)),
    cutConnection: (target) =>
      context
        .pick(nodes, target)
        ?.process.breakConnections(random.chance(0.5) ? 'clean' : 'silent'),
    restartNats: () => restartNats(context),
    stopNatsServer: (target) =>
      repairLater(context, stopNatsServer(world, random, target?.process.natsHost)),
    cutRoute: (target) =>
      context.later(
        context.limitMs(random.pick([500, 2500, 8000, 45_000])),
        cutRoute(world, random, target?.process.natsHost),
      ),
    storm: () => startStorm(context, usual),
  } satisfies Record<string, Fault>;
}

/** Drops the messages between two sides, until the returned function is called. */
export function cutLinks(
  { world, random }: FaultContext,
  one: readonly ClusterNode[],
  other: readonly ClusterNode[],
  direction: Direction = random.pick(directions),
): () => void {
  const [names, otherNames] = [one, other].map((side) => side.map(({ name }) => name).join(' '));
  world.trace.record('faults', 'cut', `${direction}: ${names} | ${otherNames}`);
  const pairs = one.flatMap((a) =>
    other.flatMap((b) => [
      ...(direction !== 'in' ? ([[a.name, b.name]] as const) : []),
      ...(direction !== 'out' ? ([[b.name, a.name]] as const) : []),
    ]),
  );
  for (const [from, to] of pairs) world.server.block(from, to);
  return () => {
    for (const [from, to] of pairs) world.server.unblock(from, to);
  };
}

function repairLater(context: FaultContext, repair: () => void): void {
  const { random } = context;
  // A short cut loses a few messages unnoticed, and a long one outlasts most timeouts.
  const longestMs = random.chance(0.7) ? 5000 : random.pick([200, 200, 15_000]);
  context.later(context.limitMs(random.between(0.04, 1) * longestMs), repair);
}

function partition(context: FaultContext, target: ClusterNode | undefined): void {
  const one = context.nodes.filter((node) => node === target || context.random.chance(0.4));
  const other = context.nodes.filter((node) => !one.includes(node));
  repairLater(context, cutLinks(context, one, other));
}

/** Cuts a node off from those that it depends on, and from none, some or all of the others. */
function isolate(context: FaultContext, isolated: ClusterNode | undefined): void {
  if (isolated === undefined) return;
  const { nodes, random } = context;
  const needed = isolated.kind === 'agent' ? 'master' : 'coord';
  const share = random.pick([0, 0.5, 1]);
  const others = nodes.filter(
    (node) => node !== isolated && (node.kind === needed || random.chance(share)),
  );
  repairLater(context, cutLinks(context, [isolated], others));
}

/**
 * Isolates several leaders in a row from the other coords. Each returns when its successor is cut
 * off soon after the election, so the logs hold undecided proposals of several ballots.
 */
function createLeaderChanges(context: FaultContext): Fault {
  const { world, coords, random } = context;
  let remaining = 0;
  let repair: (() => void) | undefined;
  const moveCut = (leader: ClusterNode | undefined) => {
    repair?.();
    repair = undefined;
    remaining = leader === undefined ? 0 : remaining - 1;
    if (leader === undefined) return;
    const own = cutLinks(
      context,
      [leader],
      coords.filter((node) => node !== leader),
      'both',
    );
    repair = own;
    context.later(remaining > 0 ? 5000 : 1500, () => {
      if (repair === own) moveCut(undefined);
    });
  };
  world.events.listen((name, event) => {
    if (remaining <= 0 || event !== 'chart coordinator preparing > leading') return;
    const leader = coords.find((node) => node.name === name);
    context.later(random.pick([1, 5, 50, 500]) * random.next(), () => moveCut(leader));
  });
  return () => {
    if (repair !== undefined) return;
    remaining = random.integer(2, 4);
    moveCut(context.findLeader());
  };
}

/** Makes a follower fall behind, mostly too briefly for an election or for its clients to leave. */
function cutFollower(context: FaultContext, target: ClusterNode | undefined): void {
  const { coords, random } = context;
  const leader = context.findLeader();
  const follower = context.pick(
    coords.filter((node) => node !== leader),
    target,
  );
  if (follower === undefined) return;
  const others = coords.filter((node) => node !== follower);
  context.later(random.between(50, 400), cutLinks(context, [follower], others, 'in'));
}

/** Cuts one direction between a node and some or all of the servers. */
function cutOneWay(context: FaultContext, node: ClusterNode | undefined): void {
  if (node === undefined) return;
  const { servers, random } = context;
  const share = random.pick([0.5, 1]);
  const others = servers.filter((server) => server !== node && random.chance(share));
  repairLater(context, cutLinks(context, [node], others, random.chance(0.5) ? 'out' : 'in'));
}

/**
 * Partitions a lock holder and its session's coord from all other nodes. The coord keeps
 * answering the client, and its own partition may be one-way.
 */
function isolateHolder(context: FaultContext, timeoutMs: number, target?: ClusterNode): void {
  const { nodes, random } = context;
  const holders = nodes.filter((node) => node.lockSessionOwner?.() !== undefined);
  const client = context.pick(holders, target);
  const coord = nodes.find(({ name }) => name === client?.lockSessionOwner?.());
  if (client === undefined || coord === undefined) return;
  const others = nodes.filter((node) => node !== client && node !== coord);
  const forMs = random.between(0.3, 1.7) * timeoutMs;
  context.later(forMs, cutLinks(context, [client], others, 'both'));
  context.later(forMs, cutLinks(context, [coord], others));
}

function restartNats(context: FaultContext): void {
  const { server } = context.world;
  server.stop();
  context.later(context.random.between(50, 3000), () => server.start());
}

function startStorm(context: FaultContext, usual: NetworkSettings): void {
  const { world, random } = context;
  world.server.settings = {
    ...usual,
    lossChance: random.between(0.05, 0.5),
    repeatChance: random.between(0, 0.2),
    disorderChance: random.between(0, 0.5),
    disorderUs: [0, random.between(1000, 300_000)],
    spikeChance: 0.05,
    spikeUs: [1000, 300_000],
  };
  context.later(random.between(200, 2000), () => {
    world.server.settings = usual;
  });
}
