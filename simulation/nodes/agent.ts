/**
 * A simulated agent with its host. Task processes survive a crash of the agent, but not of the
 * host.
 */

import { AgentActor } from '#actors/agent/agent.ts';
import type { AgentTiming } from '#actors/agent/model/options.ts';
import type { AgentPorts } from '#actors/agent/model/ports.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { HostUsage } from '#actors/ports/host-usage.ts';
import { REVOCABLE_ATTRIBUTE } from '#protocol/agents/revocation.ts';
import type { Account } from '#protocol/auth/accounts.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { SYSTEM_DIGEST } from '../core/secret.ts';
import type { SimulatedShutdown } from '../processes/host-shutdown.ts';
import { HostProcesses, type VirtualProcess } from '../processes/processes.ts';
import { SimulatedProxy } from '../processes/proxy.ts';
import { SimulatedVolumes } from '../processes/volumes.ts';
import { SimulatedDisk } from '../world/disk.ts';
import { isDiskFailure, SimulatedProcess } from '../world/process.ts';
import type { World } from '../world/world.ts';
import {
  CLUSTER,
  type ClusterNode,
  drawClockError,
  drawClusterId,
  withClusterFilter,
} from './node.ts';

/** Short enough for a revocable attempt to starve within a run. */
const STARVATION_MS = 3_000;
/** Later checks pass, so that a run can converge. */
const CHECKS_FAIL_UNTIL_MS = 15_000;

export interface AgentNodeOptions {
  readonly world: World;
  readonly number: number;
  readonly total: Resources;
  /** Without it, the agent runs the tasks of all accounts. */
  readonly account?: Account | undefined;
  /** Without it, a stop always leaves the tasks running. */
  readonly shutdown?: SimulatedShutdown;
  /** Makes the node a second machine with a copy of the agent's disk. */
  readonly copy?: { readonly name: string; readonly disk: SimulatedDisk };
  readonly timing?: Partial<AgentTiming>;
  readonly onStart: (process: VirtualProcess) => void;
  readonly onEnd: (process: VirtualProcess) => void;
}

export interface AgentNode extends ClusterNode<AgentActor> {
  readonly total: Resources;
  getIncarnation(): string;
  getAddress(): string;
  readonly taskProcesses: HostProcesses;
  readonly proxy: SimulatedProxy;
  readonly volumes: SimulatedVolumes;
  readonly attributes: Readonly<Record<string, string>>;
  readonly account: Account | undefined;
}

export function makeAgentNode(options: AgentNodeOptions): AgentNode {
  const { world, number, total, account, shutdown, onStart, onEnd } = options;
  const name = options.copy?.name ?? `agent${number}`;
  const disk =
    options.copy?.disk ?? new SimulatedDisk(world.scheduler, world.random.fork(`disk ${name}`));
  const taskProcesses = new HostProcesses({
    hostname: name,
    scheduler: world.scheduler,
    random: world.random.fork(`machine ${name}`),
    trace: world.trace,
    cpus: total.cpus,
    onStart,
    onEnd,
  });
  const proxy = new SimulatedProxy(world.scheduler, world.random.fork(`proxy ${name}`));
  const volumes = new SimulatedVolumes(world.scheduler, () => world.nowMs);
  const attributes = {
    number: String(number),
    rack: `r${number % 2}`,
    docker: 'yes',
    [REVOCABLE_ATTRIBUTE]: 'yes',
  };
  const identity = { name, clusterId: drawClusterId(world), digest: SYSTEM_DIGEST };
  // After a real reboot, the master first awaits the old incarnation. That would fill most of a run.
  const showsReboots = world.random.fork('incarnations').chance(0.25);
  const getIncarnation = () => (showsReboots ? `${name}-${taskProcesses.bootId}` : name);
  // Without a new incarnation, a late registration would bring back the old address.
  const getAddress = () => `10.0.${number}.${showsReboots ? taskProcesses.bootId : 1}`;
  return {
    kind: 'agent',
    total,
    getIncarnation,
    getAddress,
    name,
    attributes,
    account,
    disk,
    taskProcesses,
    proxy,
    volumes,
    process: new SimulatedProcess<AgentActor>({
      world,
      name,
      inboxPrefix: inboxPrefixes.agent,
      disk,
      processes: taskProcesses,
      proxy,
      volumes,
      createHostUsage: simulateHostUsage(world, name, taskProcesses),
      clockError: drawClockError(world, name),
      isExpectedFailure: (error) =>
        isDiskFailure(error) ||
        (options.copy !== undefined && (error as MesozooError).code === 'DUPLICATE_IDENTITY'),
      create: (ports, _, lifetime) =>
        new AgentActor(withClusterFilter(ports as AgentPorts, identity), {
          cluster: CLUSTER,
          hostname: name,
          ip: getAddress(),
          name,
          total,
          attributes,
          account,
          version: 'simulated',
          timing: { starvationMs: STARVATION_MS, ...world.tuning.agentTiming, ...options.timing },
          uptime: () => ({ bootId: taskProcesses.bootId, ms: world.nowMs }),
          incarnation: getIncarnation(),
          digest: SYSTEM_DIGEST,
          tasksAtStop: () =>
            shutdown?.agents.has(name) || shutdown?.drawsRequeue() ? 'requeue' : 'keep',
          hostShutdown: shutdown?.attach(name, proxy, lifetime),
        }),
    }),
  };
}

function simulateHostUsage(
  world: World,
  name: string,
  host: HostProcesses,
): (clock: Clock) => HostUsage {
  const random = world.random.fork(`health ${name}`);
  const hasHealthCheck = world.tuning.agentTiming?.healthIntervalMs !== undefined;
  return (clock) => ({
    listeningPorts: () => new Set(),
    checkDisk: () =>
      host.fault?.kind === 'disk' && host.fault.isActive() ? host.fault.message : undefined,
    hasHealthCheck,
    ...(hasHealthCheck && {
      read(done) {
        const fails = world.nowMs < CHECKS_FAIL_UNTIL_MS && random.next() < 0.1;
        clock.after(random.pick([1, 20, 100]), () => done(fails ? { checkError: 'broken' } : {}));
      },
    }),
  });
}
