/** Compares the discovery znodes and the proxies' catalogs with the processes that really run. */
import { decode } from '#protocol/core/codec.ts';
import { SERVICES_PATH } from '#protocol/services/instance-znode.ts';
import { baseName, parentPath, treePaths } from '#protocol/znodes/paths.ts';
import type { Message } from '../../network/server.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import { CLUSTER } from '../../nodes/node.ts';
import {
  getTaskId,
  hasEnded,
  isRetired,
  isServing,
  type ServiceOracle,
  wasUnreachable,
} from '../../oracles/service-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { World } from '../../world/world.ts';

/** Between the ping interval and the ping timeout. */
const CONTACT_MS = 2000;

export class DiscoveryChecker {
  private readonly world: World;
  private readonly oracle: ServiceOracle;
  private readonly agents: readonly AgentNode[];
  /** By agent id: the latest period in which a master has heard from it without interruption. */
  private readonly contacts = new Map<string, { sinceMs: number; untilMs: number }>();
  /** By task id: the agents that were in contact when the master decided to stop the task. */
  private readonly informed = new Map<string, AgentNode[]>();

  constructor(world: World, oracle: ServiceOracle, agents: readonly AgentNode[]) {
    this.world = world;
    this.oracle = oracle;
    this.agents = agents;
    for (const { name, proxy, taskProcesses } of agents) {
      taskProcesses.onSignal = (process) => this.checkSignal(process);
      proxy.onChange = (added, dropped) => {
        for (const taskId of added) this.checkAdded(taskId, `the proxy of ${name}`);
        for (const taskId of dropped) this.checkDropped(taskId, `the proxy of ${name}`);
      };
    }
    const { onDelivered } = world.server;
    world.server.onDelivered = (to, message) => {
      onDelivered?.(to, message);
      if (message.subject.startsWith(`${CLUSTER}.master.`)) this.recordContact(message);
    };
  }

  onZnodeChanged(path: string): void {
    const [parent, name] = [parentPath(path), baseName(path)];
    if (parent === treePaths.agents) this.contacts.delete(name);
    if (!parent.startsWith(`${SERVICES_PATH}/`)) return;
    if (this.oracle.listChildren(parent).includes(name)) this.checkAdded(name, parent);
    else this.checkDropped(name, parent);
  }

  /** The master cannot wait for the proxy of an agent that it does not reach. */
  onStopping(taskId: string): void {
    const thenMs = this.world.nowMs - CONTACT_MS;
    const isInContact = ({ process }: AgentNode) => {
      const contact = process.actor && this.contacts.get(process.actor.agentId);
      return process.isAlive && contact && contact.sinceMs < thenMs && contact.untilMs > thenMs;
    };
    if (!this.informed.has(taskId)) this.informed.set(taskId, this.agents.filter(isInContact));
  }

  private recordContact({ payload }: Message): void {
    const { type, agentId } = decode(payload).value as { type: string; agentId: string };
    const { nowMs } = this.world;
    const known = this.contacts.get(agentId);
    if (known && type !== 'register' && nowMs - known.untilMs < CONTACT_MS) known.untilMs = nowMs;
    else this.contacts.set(agentId, { sinceMs: nowMs, untilMs: nowMs });
  }

  private checkAdded(taskId: string, place: string): void {
    if (this.findProcess(taskId)?.listenedMs === undefined)
      this.world.violations.report(
        'discovery-accurate',
        `${place} lists ${taskId}, which has never been ready`,
      );
  }

  private checkDropped(taskId: string, place: string): void {
    const process = this.findProcess(taskId);
    if (process === undefined || !isServing(process)) return;
    const task = this.oracle.getTask(process);
    // A removed service leaves discovery at once, while its instances are retired in slices.
    if (this.oracle.getService(task.service)?.chart.value === 'removing') return;
    if (!isRetired(task) && !hasEnded(task) && !wasUnreachable(task))
      this.world.violations.report(
        'discovery-accurate',
        `${place} drops ${taskId}, which serves and is not retired (${[...task.seen]})`,
      );
  }

  private checkSignal(process: VirtualProcess): void {
    const taskId = getTaskId(process);
    const task = this.oracle.tasks.get(taskId);
    // An agent that returns after its removal kills its lost tasks at once.
    if (task === undefined || hasEnded(task)) return;
    const users = (this.informed.get(taskId) ?? this.agents)
      .filter(({ proxy }) => proxy.uses(taskId))
      .map(({ name }) => `the proxy of ${name}`);
    if (this.oracle.listDiscovered(task.service).includes(taskId)) users.push(SERVICES_PATH);
    if (users.length > 0)
      this.world.violations.report(
        'drained-before-signal',
        `${taskId} (${[...task.seen]}) is signalled while it is in ${users.join(' and ')}`,
      );
  }

  private findProcess(taskId: string): VirtualProcess | undefined {
    const task = this.oracle.tasks.get(taskId);
    return task && this.oracle.listProcesses(task.service).find((one) => getTaskId(one) === taskId);
  }
}
