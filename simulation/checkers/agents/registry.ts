/**
 * Checks a leading master's records of its agents. The next registration or failover replaces a
 * wrong record, usually before it has harmed a task.
 */
import { IDLE_TICKS } from '#actors/master/config/options.ts';
import type { Kernel } from '#actors/master/kernel/kernel.ts';
import { Leadership } from '#actors/master/leadership/leadership.ts';
import type { Agent } from '#actors/master/model/agent.ts';
import type { AgentMessages, MasterMessage } from '#protocol/agents/messages.ts';
import { addResources, countPorts, NOTHING } from '#protocol/resources/resources.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import type { HostFault } from '../../processes/host-faults.ts';
import type { World } from '../../world/world.ts';

const POLL_MS = 100;
const TOLERANCE_MS = 500;

export class RegistryChecker {
  private readonly world: World;
  private readonly master: ClusterNode;
  /** By agent id: since when the master has needed a registration without asking for one. */
  private readonly waits = new Map<
    string,
    { agent: Agent; sinceMs: number; registrationCount: number }
  >();

  constructor(world: World, master: ClusterNode) {
    this.world = world;
    this.master = master;
    this.poll();
  }

  onSent(agentId: string, { type }: MasterMessage): void {
    if (type === 'registerAgain') this.waits.delete(agentId);
  }

  /** A leader that has applied a rejection avoids that host, and shows its fault, while it lasts. */
  onStatusSent({ agentId, update }: AgentMessages['status'], fault: HostFault | undefined): void {
    if (fault === undefined || update.obstacle?.message !== fault.message) return;
    const { isMissing } = update.obstacle;
    const kernel = this.findKernel();
    const agent = kernel?.agents.get(agentId);
    const launch = agent?.attempts.get(update.attemptId);
    if (kernel === undefined || agent === undefined || launch === undefined) return;
    this.world.scheduler.after(POLL_MS * 1000, () => {
      if (!fault.isActive() || launch.updateNumber < update.number) return;
      if (kernel !== this.findKernel() || agent.chart.state !== 'active') return;
      // What is missing may have been deleted everywhere, so it is not shown at once.
      const isKnown = isMissing
        ? kernel.agents.avoided.has(agentId)
        : kernel.agents.getView(agent)?.launchProblems !== undefined;
      if (!isKnown)
        this.world.violations.report(
          'unprepared-host-known',
          `${this.master.name} ignores that on ${agentId}, ${fault.message}`,
        );
    });
  }

  /** The search spares the product an accessor. */
  private findKernel(): Kernel | undefined {
    const { actor, isRunning } = this.master.process;
    if (!isRunning) return undefined;
    return Object.values(actor ?? {}).find((field) => field instanceof Leadership)?.kernel;
  }

  private poll(): void {
    this.world.scheduler.after(POLL_MS * 1000, () => this.poll());
    const kernel = this.findKernel();
    if (kernel === undefined || !kernel.leader.isReachable()) {
      this.waits.clear();
      return;
    }
    // A removed agent that returns has a new record, which counts its registrations from zero.
    for (const [id, { agent }] of this.waits)
      if (kernel.agents.get(agent.id) !== agent) this.waits.delete(id);
    for (const agent of kernel.agents.all()) {
      this.checkRequests(kernel, agent);
      this.checkPorts(kernel, agent);
    }
  }

  private checkRequests(kernel: Kernel, agent: Agent): void {
    const { id, registrationCount } = agent;
    const { nowMs, violations } = this.world;
    const intervalMs = getRequestIntervalMs(kernel, agent);
    const wait = this.waits.get(id);
    if (intervalMs === undefined) this.waits.delete(id);
    else if (
      wait?.registrationCount !== registrationCount ||
      wait.sinceMs < this.master.process.connectedAtMs
    )
      this.waits.set(id, { agent, sinceMs: nowMs, registrationCount });
    else if (nowMs - wait.sinceMs > intervalMs + TOLERANCE_MS)
      violations.report(
        'registration-completes',
        `${this.master.name} has not asked ${id} to register again within ${intervalMs} ms; the agent is ${agent.chart.state}, with ${agent.orphans.size} orphaned and ${agent.missing.size} missing attempts`,
      );
  }

  /** Ports are a set, so the ledger's own sums do not show a port that is allocated twice. */
  private checkPorts({ ledger }: Kernel, { id }: Agent): void {
    const allocated = [...(ledger.get(id)?.allocations ?? [])]
      .map(({ resources }) => resources)
      .filter(({ ports }) => ports.length > 0);
    if (allocated.length < 2) return;
    const count = allocated.reduce((sum, { ports }) => sum + countPorts(ports), 0);
    if (count > countPorts(allocated.reduce(addResources, NOTHING).ports))
      this.world.violations.report(
        'no-overcommit',
        `${this.master.name} has allocated a port of ${id} twice: ${JSON.stringify(allocated.map(({ ports }) => ports))}`,
      );
  }
}

/** Returns undefined if the master needs no further registration of the agent. */
function getRequestIntervalMs({ timing }: Kernel, agent: Agent): number | undefined {
  if (agent.chart.state === 'registering') return timing.resendMs + IDLE_TICKS * timing.tickMs;
  if (agent.orphans.size === 0 && agent.missing.size === 0) return undefined;
  return timing.pingIntervalMs * 2 ** agent.reportRequests;
}
