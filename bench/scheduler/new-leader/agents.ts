/**
 * Emulates thousands of agents over one connection. They follow protocol/agents/messages.ts but run
 * no processes: existing attempts stay running, and new launches finish immediately.
 */

import type { Ports, Timer } from '#actors/ports/actor.ts';
import { splitMasterMessage } from '#protocol/agents/batches.ts';
import {
  type AgentMessageBody,
  type AttemptReport,
  type AttemptState,
  type MasterMessage,
  readLeaderAnnouncement,
} from '#protocol/agents/messages.ts';
import { pack, unpack } from '#protocol/core/codec.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import type { AgentId, AttemptId, Epoch, MasterId } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { RESOURCES } from './records.ts';

/** Exponential backoff, as in real agents. */
const FIRST_RETRY_MS = 100;
const LAST_RETRY_MS = 5_000;

export class EmulatedAgents {
  /** Agents that have accepted the leader's epoch. */
  readonly registered = new Set<AgentId>();
  /** The states that each launch reports, in order. */
  states: readonly AttemptState[] = ['TASK_RUNNING', 'TASK_FINISHED'];
  private readonly ports: Ports;
  private readonly subjects;
  private readonly attempts: ReadonlyMap<AgentId, readonly AttemptId[]>;
  private readonly retryTimers = new Map<AgentId, Timer>();
  private leader: { readonly masterId: MasterId; readonly epoch: Epoch } | undefined;

  constructor(ports: Ports, cluster: string, attempts: ReadonlyMap<AgentId, readonly AttemptId[]>) {
    this.ports = ports;
    this.subjects = createSubjects(cluster);
    this.attempts = attempts;
    ports.transport.subscribe(this.subjects.toAgent('*' as AgentId), ({ subject, payload }) => {
      const agentId = subject.slice(subject.lastIndexOf('.') + 1) as AgentId;
      for (const message of splitMasterMessage(unpack(payload) as MasterMessage))
        this.handleMessage(agentId, message);
    });
    ports.transport.subscribe(this.subjects.leaderAnnouncement(), ({ payload }) => {
      const { masterId, epoch, spreadMs } = readLeaderAnnouncement(payload);
      this.onLeaderElected(masterId, epoch, spreadMs);
    });
  }

  /** Notifies all agents of the new leader at once. */
  onLeaderElected(masterId: MasterId, epoch: Epoch, spreadMs = 0): void {
    this.leader = { masterId, epoch };
    const backoffMs = Math.max(FIRST_RETRY_MS, spreadMs);
    for (const agentId of this.attempts.keys())
      this.registerAfter(backoffMs * this.ports.random.next(), agentId, backoffMs);
  }

  private registerAfter(delayMs: number, agentId: AgentId, backoffMs: number): void {
    this.retryTimers.get(agentId)?.cancel();
    const timer = this.ports.clock.after(delayMs, () => this.register(agentId, backoffMs));
    this.retryTimers.set(agentId, timer);
  }

  private register(agentId: AgentId, backoffMs: number): void {
    if (this.registered.has(agentId)) return;
    this.send(agentId, {
      type: 'register',
      epoch: this.leader!.epoch,
      info: {
        hostname: `${agentId}.example.org`,
        total: { cpus: 20, mem: 64 * 1024, disk: 100_000, gpus: 0, ports: [[31_000, 32_000]] },
        attributes: { rack: `r${agentId.slice(-2)}` },
        version: '1',
        protocolVersion: formatVersions.agentProtocol,
      },
      attempts: this.attempts.get(agentId)!.map(
        (attemptId): AttemptReport => ({
          attemptId,
          state: 'TASK_RUNNING',
          resources: RESOURCES,
          unacknowledged: [],
        }),
      ),
    });
    const nextMs = Math.min(LAST_RETRY_MS, 2 * backoffMs);
    this.registerAfter((nextMs * (1 + this.ports.random.next())) / 2, agentId, nextMs);
  }

  private handleMessage(agentId: AgentId, message: MasterMessage): void {
    const { epoch } = message;
    if (message.type === 'registered') {
      this.registered.add(agentId);
      this.send(agentId, { type: 'epochAccepted', epoch });
    } else if (message.type === 'ping') this.send(agentId, { type: 'pong', epoch });
    else if (message.type === 'launch')
      for (const [index, state] of this.states.entries())
        this.send(agentId, {
          type: 'status',
          epoch,
          update: {
            attemptId: message.attemptId,
            number: index + 1,
            state,
            atMs: this.ports.clock.wallMs(),
          },
        });
  }

  private send(agentId: AgentId, message: AgentMessageBody): void {
    const subject = this.subjects.toMaster(this.leader!.masterId);
    this.ports.transport.publish(subject, pack({ ...message, agentId }));
  }
}
