/**
 * Process faults: the leading coord, the leading master, an agent or NATS servers are stopped,
 * killed or paused.
 */
import { agents, type ContainerCluster, natsServers } from '../compose/cluster.ts';
import { exitCodes, exitsWith, type Fault, type InjectedFault } from './fault.ts';

const DOWN_MS = 3000;
/** Longer than an election. */
const PAUSED_MS = 6000;
/**
 * The time until a silent agent is marked unreachable (actors/master/config/options.ts) and then
 * removed (tests/chaos/compose.yml), plus a margin.
 */
const AGENT_PAUSED_MS = 10_000 + 20_000 + 4000;

async function stop(
  cluster: ContainerCluster,
  victims: readonly string[],
  exitCode: number,
): Promise<InjectedFault> {
  const services = victims.map((name) => cluster.service(name));
  await Promise.all(services.map((service) => service.stop()));
  return {
    victims,
    durationMs: DOWN_MS,
    heal: async () => void (await Promise.all(services.map((service) => service.start()))),
    explainsExit: exitsWith(exitCode, exitCodes.well),
  };
}

async function kill(cluster: ContainerCluster, victim: string): Promise<InjectedFault> {
  await cluster.service(victim).kill();
  return {
    victims: [victim],
    durationMs: DOWN_MS,
    heal: () => cluster.service(victim).start(),
    explainsExit: exitsWith(exitCodes.killed),
  };
}

async function pause(
  cluster: ContainerCluster,
  victim: string,
  lastsMs = PAUSED_MS,
): Promise<InjectedFault> {
  await cluster.service(victim).pause();
  return { victims: [victim], durationMs: lastsMs, heal: () => cluster.service(victim).unpause() };
}

/**
 * Lasts until the master's session has expired, which a busy host postpones
 * (docs/design/actors.md#busy-hosts).
 */
async function pauseMaster(cluster: ContainerCluster): Promise<InjectedFault> {
  return {
    ...(await pause(cluster, await cluster.leadingMaster())),
    hasTakenEffect: () =>
      cluster.countContenders().then(
        (count) => count === 1,
        () => false,
      ),
  };
}

export const processFaults: readonly Fault[] = [
  {
    name: 'coord-stopped',
    description: 'the leading coord is stopped',
    deposes: 'coord',
    inject: async (cluster) => stop(cluster, [await cluster.leadingCoord()], exitCodes.well),
  },
  {
    name: 'coord-killed',
    description: 'the leading coord is killed',
    deposes: 'coord',
    inject: async (cluster) => kill(cluster, await cluster.leadingCoord()),
  },
  {
    name: 'coord-paused',
    description: 'the leading coord is paused',
    deposes: 'coord',
    inject: async (cluster) => pause(cluster, await cluster.leadingCoord()),
  },
  {
    name: 'master-stopped',
    description: 'the leading master is stopped',
    deposes: 'master',
    inject: async (cluster) => stop(cluster, [await cluster.leadingMaster()], exitCodes.well),
  },
  {
    name: 'master-killed',
    description: 'the leading master is killed',
    deposes: 'master',
    inject: async (cluster) => kill(cluster, await cluster.leadingMaster()),
  },
  {
    name: 'master-paused',
    description: 'the leading master is paused',
    deposes: 'master',
    inject: pauseMaster,
  },
  {
    name: 'agent-stopped',
    description: 'an agent is stopped',
    inject: (cluster, random) => stop(cluster, [random.pick(agents)], exitCodes.well),
  },
  {
    name: 'agent-killed',
    description: 'an agent is killed',
    agentTaskEndState: 'TASK_LOST',
    inject: (cluster, random) => kill(cluster, random.pick(agents)),
  },
  {
    name: 'agent-paused',
    description: 'an agent is paused until it has been removed, and then resumes',
    agentTaskEndState: 'TASK_LOST',
    inject: (cluster, random) => pause(cluster, random.pick(agents), AGENT_PAUSED_MS),
  },
  {
    name: 'nats-stopped',
    description: 'a NATS server is stopped',
    inject: (cluster, random) => stop(cluster, [random.pick(natsServers)], exitCodes.natsStopped),
  },
  {
    name: 'nats-majority-stopped',
    description: 'two of the three NATS servers are stopped',
    inject: (cluster, random) =>
      stop(cluster, random.shuffle(natsServers).slice(0, 2), exitCodes.natsStopped),
  },
];
