/** Faults of an agent's host: it cannot prepare launches, or one of its tasks crashes it. */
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
    poisonTask: createPoisonTask(context),
  } satisfies Record<string, Fault>;
}

/** One more of the running tasks crashes, from now on, every host on which it runs. */
function createPoisonTask(context: FaultContext): Fault {
  const { random } = context;
  const agents = context.all('agent') as AgentNode[];
  const poisoned = new Set<string>();
  const listTasks = ({ taskProcesses }: AgentNode) =>
    taskProcesses.running().flatMap(({ spec }) => spec.env.MESOZOO_TASK_ID ?? []);
  const crashHosts = () => {
    for (const host of agents) {
      if (!host.process.isAlive || !listTasks(host).some((id) => poisoned.has(id))) continue;
      host.process.crash('host');
      context.later(random.between(20, 200), () => host.process.start());
    }
    context.later(random.between(20, 100), crashHosts);
  };
  return () => {
    const taskIds = agents.flatMap(listTasks);
    if (taskIds.length === 0) return;
    if (poisoned.size === 0) context.later(0, crashHosts);
    poisoned.add(random.pick(taskIds));
  };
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
