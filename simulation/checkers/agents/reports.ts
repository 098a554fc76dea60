/**
 * Checks that an agent sends the messages that its master may be waiting for. The next task or
 * failover usually makes up for a missing one, so the end of a run would not show it.
 */
import { defaultAgentTiming } from '#actors/agent/model/options.ts';
import type { AgentMessage, MasterMessage } from '#protocol/agents/messages.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import { findObstacle } from '../../processes/host-faults.ts';
import type { World } from '../../world/world.ts';

/** The agent sends each message within this time, unless it waits for its disk. */
const DEADLINE_MS = 1.5 * defaultAgentTiming.znodeIntervalMs;
const POLL_MS = 100;
const PRESENCE = 'its presence';

export class ReportChecker {
  private readonly world: World;
  private readonly agent: AgentNode;
  /** By attempt id or `PRESENCE`. */
  private readonly owed = new Map<string, { readonly cause: string; leftMs: number }>();
  /** The master wants no status of these attempts. */
  private readonly abandoned = new Set<string>();
  private readonly launched = new Set<string>();
  private acceptedEpoch = 0;
  private incarnation: string | undefined;
  private connectedAtMs = 0;

  constructor(world: World, agent: AgentNode) {
    this.world = world;
    this.agent = agent;
    world.events.listen((node, event) => {
      if (node !== agent.name) return;
      if (event === 'log attempt ended') this.expect(PRESENCE, 'the end of an attempt');
    });
    agent.process.onTurnEnd(() => this.checkConnection());
    this.poll();
  }

  onReceived(message: MasterMessage): void {
    // The agent must ignore what was sent to it before its host rebooted.
    if ((message.incarnation ?? this.incarnation) !== this.incarnation) return;
    for (const attemptId of listAbandoned(message)) {
      this.abandoned.add(attemptId);
      this.owed.delete(attemptId);
    }
    if (message.type === 'acknowledge') this.owed.delete(message.attemptId);
    if (message.type === 'launch') this.onLaunch(message);
    if (message.type !== 'kill' || message.epoch !== this.acceptedEpoch) return;
    const { attemptId } = message;
    // A process may use its grace period.
    const isRunning = this.agent.taskProcesses.running().some((one) => one.sandbox === attemptId);
    if (!isRunning && !this.abandoned.has(attemptId)) this.expect(attemptId, 'a kill');
  }

  onSent(message: AgentMessage): void {
    this.incarnation = message.incarnation ?? this.incarnation;
    // After a pause, an agent may reconnect and report in one turn.
    this.checkConnection();
    if (message.type === 'presence') this.owed.delete(PRESENCE);
    if (message.type === 'status') this.owed.delete(message.update.attemptId);
    if (message.type !== 'epochAccepted') return;
    // The registration has told the master of all attempts.
    this.owed.clear();
    this.acceptedEpoch = message.epoch;
    this.expect(PRESENCE, 'a registration');
  }

  /** A launch that hangs must not hold up one that needs nothing broken. */
  private onLaunch(launch: Extract<MasterMessage, { type: 'launch' }>): void {
    const { attemptId, epoch, info, prerequisites } = launch;
    const { fault, hanging } = this.agent.taskProcesses;
    const isNew = !this.launched.has(attemptId) && !this.abandoned.has(attemptId);
    this.launched.add(attemptId);
    if (!isNew || epoch !== this.acceptedEpoch || info.series !== undefined) return;
    if (hanging.size > 0 && findObstacle(fault, prerequisites) === undefined)
      this.expect(attemptId, 'its launch, while another one hangs');
  }

  private checkConnection(): void {
    const { connectedAtMs } = this.agent.process;
    if (connectedAtMs !== this.connectedAtMs) this.expect(PRESENCE, 'a reconnection');
    this.connectedAtMs = connectedAtMs;
  }

  private expect(topic: string, cause: string): void {
    if (!this.owed.has(topic)) this.owed.set(topic, { cause, leftMs: DEADLINE_MS });
  }

  private poll(): void {
    this.world.scheduler.after(POLL_MS * 1000, () => this.poll());
    if (this.owed.size === 0) return;
    const { name, process, disk } = this.agent;
    if (!process.isRunning || process.actor?.state() !== 'registered') this.owed.clear();
    if (disk!.queueLength > 0) return;
    for (const [topic, report] of this.owed) {
      report.leftMs -= POLL_MS;
      if (report.leftMs < 0)
        this.world.violations.report(
          'agent-reports',
          `${name} has not reported ${topic} within ${DEADLINE_MS} ms after ${report.cause}`,
        );
    }
  }
}

function listAbandoned(message: MasterMessage): readonly string[] {
  if (message.type === 'abandon') return [message.attemptId];
  if (message.type === 'registered') return message.abandon;
  return message.type === 'ping' ? (message.confirmEnded ?? []) : [];
}
