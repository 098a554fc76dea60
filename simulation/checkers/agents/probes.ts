/**
 * Checks that an agent whose ping is late looks for the leader on its other NATS servers
 * (docs/design/hosts.md#missing-routes). Any silence tests this, whereas agent-routes.ts needs a
 * long cut of the right route.
 */
import type { AgentMessage, MasterMessage } from '#protocol/agents/messages.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import type { World } from '../../world/world.ts';

const PING_INTERVAL_MS = 1000;
/** The agent asks through its own server after 1.5 s, and then waits briefly for the reply. */
const LATENESS_MS_MAX = 2200;
/** A reply may be the leader's, and the agent's timers start anew after a pause or a restart. */
const EXCUSES = ['received reply', 'process resumed', 'process started'];

export class ProbeChecker {
  private readonly world: World;
  private readonly agent: AgentNode;
  private readonly hasOtherServers: boolean;
  private pingIntervalMs = PING_INTERVAL_MS;
  private pingedAtUs: number | undefined;
  private deadline: ReturnType<World['scheduler']['after']> | undefined;

  constructor(world: World, agent: AgentNode) {
    this.world = world;
    this.agent = agent;
    this.hasOtherServers = world.server.listHosts(agent.name).length > 1;
    world.events.listen((node, event) => {
      if (node === agent.name && EXCUSES.includes(event)) this.cancelDeadline();
    });
  }

  onReceived(message: MasterMessage): void {
    if (message.type !== 'ping') return;
    this.cancelDeadline();
    this.pingedAtUs = this.world.scheduler.nowUs;
    this.pingIntervalMs = Math.max(this.pingIntervalMs, message.nextInMs ?? 0);
  }

  onSent({ type }: AgentMessage): void {
    if (type !== 'pong' || !this.hasOtherServers) return;
    // An agent also sends a pong unasked, to report withdrawn resources.
    if (this.pingedAtUs !== this.world.scheduler.nowUs) return;
    const { name, process } = this.agent;
    const { probeCount, connectedAtMs } = process;
    const limitMs = this.pingIntervalMs + LATENESS_MS_MAX;
    this.cancelDeadline();
    this.deadline = this.world.scheduler.after(limitMs * 1000, () => {
      this.deadline = undefined;
      const isConnected = process.natsHost !== undefined && process.connectedAtMs === connectedAtMs;
      const needsLeader = process.isRunning && /^register/.test(process.actor?.state() ?? '');
      if (isConnected && needsLeader && process.probeCount === probeCount)
        this.world.violations.report(
          'agent-finds-leader',
          `${name} has tried no other NATS server within ${limitMs} ms of its last ping`,
        );
    });
  }

  private cancelDeadline(): void {
    if (this.deadline !== undefined) this.world.scheduler.cancel(this.deadline);
    this.deadline = undefined;
  }
}
