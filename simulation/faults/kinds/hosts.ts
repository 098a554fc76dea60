/** Faults that keep an agent's host from preparing launches, while the agent itself works. */
import type { AgentNode } from '../../nodes/agent.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import { HOST_FAULT, type HostFault } from '../../processes/host-faults.ts';
import type { Fault, FaultContext } from './context.ts';

/** The share of the faults with which the host boots. */
const BOOT_CHANCE = 0.15;

export function createHostFaults(context: FaultContext) {
  return {
    breakMount: (target) => breakHost(context, 'directory', target),
    breakNameService: (target) => breakHost(context, 'account', target),
    fillDisk: (target) => breakHost(context, 'disk', target),
  } satisfies Record<string, Fault>;
}

function breakHost(context: FaultContext, kind: HostFault['kind'], target?: ClusterNode): void {
  const { world, random } = context;
  const agent = context.pick(context.all('agent') as AgentNode[], target);
  if (agent === undefined || agent.taskProcesses.fault?.isActive()) return;
  const untilMs = world.nowMs + context.limitMs(random.pick([300, 4000, 12_000]));
  const message = `the ${kind} ${HOST_FAULT} ${untilMs}`;
  // The real prober waits 10 s, which few faults of a run outlast.
  const probeTimeoutMs = random.chance(0.5) ? random.pick([500, 10_000]) : undefined;
  const isActive = () => context.isActive && world.nowMs < untilMs;
  agent.taskProcesses.fault = { kind, message, probeTimeoutMs, isActive };
  world.trace.record(agent.name, 'fault', JSON.stringify(agent.taskProcesses.fault));
  if (!random.chance(BOOT_CHANCE)) return;
  agent.process.crash('host');
  context.restartLater(agent);
}
