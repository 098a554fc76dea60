/** Faults that crash, stop, pause or slow down processes. */
import type { CrashKind } from '../../core/lifetime.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import { startBusyHost } from './busy-host.ts';
import type { Fault, FaultContext } from './context.ts';

export function createProcessFaults(context: FaultContext) {
  const { coords, nodes, servers, random } = context;
  const crashOne = (among: readonly ClusterNode[], kind: CrashKind, target?: ClusterNode) =>
    crash(context, context.pick(among, target), kind);
  const drawPauseMs = () => random.pick([50, 500, 1500, 3000, 8000]) * random.between(0.7, 1.3);
  return {
    crashProcess: (target) => crashOne(servers, 'process', target),
    crashMachine: (target) => crashOne(servers, 'host', target),
    crashClient: (target) => crashOne(context.all('client'), 'process', target),
    crashMaster: (target) => crashOne(context.all('master'), 'process', target),
    crashInTurn: (target) => crashInTurn(context, context.pick(servers, target)),
    crashLoop: (target) => crashLoop(context, context.pick(servers, target), random.integer(2, 5)),
    crashAllCoords: () => {
      for (const node of coords) crash(context, node, 'host');
    },
    stopCoord: (target) => stop(context, context.pick(coords, target)),
    stopMaster: () => stop(context, context.findLeadingMaster()),
    stopAgent: (target) => stop(context, context.pick(context.all('agent'), target)),
    pause: (target) => pause(context, context.pick(nodes, target), drawPauseMs()),
    pauseServer: (target) => pause(context, context.pick(servers, target), drawPauseMs()),
    pauseInSync: createPauseInSync(context),
    pauseAllCoords: () => {
      const forMs = random.between(300, random.pick([1500, 1500, 5000]));
      for (const node of coords) pause(context, node, forMs);
    },
    slowLeader: () => slowLeader(context),
    busyHost: () => makeHostBusy(context),
  } satisfies Record<string, Fault>;
}

/**
 * Pauses the next agent that waits for a sync, as a host does whose disk stalls. The agent is then
 * between a decision and its effect, whereas a pause at a random time finds it idle.
 */
function createPauseInSync(context: FaultContext): Fault {
  const agents = context.all('agent');
  let isArmed = false;
  context.world.events.listen((name, event) => {
    if (!isArmed || !context.isActive || event !== 'disk synced') return;
    const agent = agents.find((node) => node.name === name);
    isArmed = agent === undefined;
    // A sync ends outside the agent's turns, so the pause can begin at once.
    pause(context, agent, context.random.between(1500, 6000));
  });
  return () => {
    isArmed = true;
  };
}

function crash(context: FaultContext, node: ClusterNode | undefined, kind: CrashKind): void {
  if (node === undefined) return;
  node.process.crash(kind);
  context.restartLater(node);
}

/** Each run is so short that its first messages may arrive after those of the next run. */
function crashLoop(context: FaultContext, node: ClusterNode | undefined, crashes: number): void {
  if (node === undefined || crashes === 0) return;
  node.process.crash('process');
  context.later(10, () => node.process.start());
  context.later(context.random.between(20, 400), () => crashLoop(context, node, crashes - 1));
}

/** Graceful shutdown, as by an operator. */
function stop(context: FaultContext, node: ClusterNode | undefined): void {
  if (node === undefined) return;
  context.world.trace.record(node.name, 'stop');
  node.process.stop(() => {
    if (context.isActive) context.restartLater(node);
    else node.process.start();
  });
}

function crashInTurn(context: FaultContext, node: ClusterNode | undefined): void {
  const { random } = context;
  node?.process.crashAfterCalls(
    random.chance(0.5) ? 'process' : 'host',
    random.integer(1, random.pick([4, 30])),
    () => context.restartLater(node),
  );
}

function pause(context: FaultContext, node: ClusterNode | undefined, forMs: number): void {
  if (node === undefined) return;
  node.process.pause();
  context.later(forMs, () => node.process.resume());
}

/**
 * Slows the leader down by network delay or by repeated pauses. It stays slow after it has lost
 * the leadership.
 */
function slowLeader(context: FaultContext): void {
  const leader = context.findLeader();
  if (leader === undefined) return;
  const { world, random } = context;
  const forMs = random.between(3000, 12_000);
  if (random.chance(0.5)) {
    world.server.delay(leader.name, random.between(10_000, 150_000));
    context.later(forMs, () => world.server.delay(leader.name, 0));
    return;
  }
  const untilMs = world.nowMs + forMs;
  const select = () => (world.nowMs < untilMs ? leader : undefined);
  pauseRepeatedly(context, select, random.between(1, 10), random.between(50, 500));
}

/** Before each pause, `select` returns the node to pause, or undefined to end the fault. */
export function pauseRepeatedly(
  context: FaultContext,
  select: () => ClusterNode | undefined,
  runMs: number,
  pauseMs: number,
): void {
  const node = select();
  if (node === undefined) return;
  pause(context, node, pauseMs);
  context.later(pauseMs + runMs, () => pauseRepeatedly(context, select, runMs, pauseMs));
}

/** The pauses are long enough for some leases to run out and some sessions to expire. */
function makeHostBusy(context: FaultContext): void {
  const { world, nodes, random } = context;
  const share = random.pick([0.5, 1]);
  const processes = nodes.filter(() => random.chance(share)).map(({ process }) => process);
  const untilMs = world.nowMs + random.between(5000, 15_000);
  startBusyHost(world, random, processes, {
    usualPauseMs: random.pick([50, 300]),
    longPauseMs: () => random.pick([1000, 4000, 12_000]),
    isOver: () => !context.isActive || world.nowMs >= untilMs,
  });
}
