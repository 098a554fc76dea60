/**
 * Ten thousand agents behind one connection. They keep to protocol/agents/messages.ts as real ones do, but have no processes: what
 * they had before goes on running, and what is launched now has finished at once.
 */
import type { Ports, Timer } from '../../../actors/ports/actor.ts';
import {
  AGENT_PROTOCOL_VERSION,
  type AgentMessageBody,
  type AttemptReport,
  type AttemptState,
  type MasterMessage,
  readLeaderAnnouncement,
} from '../../../protocol/agents/messages.ts';
import { pack, unpack } from '../../../protocol/core/codec.ts';
import type { AgentId, AttemptId, Epoch, MasterId } from '../../../protocol/core/ids.ts';
import { createSubjects } from '../../../protocol/nats/subjects.ts';
import { RESOURCES } from './records.ts';

/** As real ones: each time twice as long. */
const FIRST_RETRY_MS = 100;
const LAST_RETRY_MS = 5_000;

export class EmulatedAgents {
  /** Those that have accepted the epoch. */
  readonly registered = new Set<AgentId>();
  /** That each launch goes through. */
  states: readonly AttemptState[] = ['TASK_RUNNING', 'TASK_FINISHED'];
  private readonly ports: Ports;
  private readonly subjects;
  private readonly attempts: ReadonlyMap<AgentId, readonly AttemptId[]>;
  private readonly tries = new Map<AgentId, Timer>();
  private leader: { readonly masterId: MasterId; readonly epoch: Epoch } | undefined;

  constructor(ports: Ports, cluster: string, attempts: ReadonlyMap<AgentId, readonly AttemptId[]>) {
    this.ports = ports;
    this.subjects = createSubjects(cluster);
    this.attempts = attempts;
    ports.transport.subscribe(this.subjects.toAgent('*' as AgentId), ({ subject, payload }) => {
      const agentId = subject.slice(subject.lastIndexOf('.') + 1) as AgentId;
      this.obey(agentId, unpack(payload) as MasterMessage);
    });
    ports.transport.subscribe(this.subjects.leaderAnnouncement(), ({ payload }) => {
      const { masterId, epoch, spreadMs } = readLeaderAnnouncement(payload);
      this.leaderSeen(masterId, epoch, spreadMs);
    });
  }

  /** All see it at the same time. */
  leaderSeen(masterId: MasterId, epoch: Epoch, spreadMs = 0): void {
    this.leader = { masterId, epoch };
    const upToMs = Math.max(FIRST_RETRY_MS, spreadMs);
    for (const agentId of this.attempts.keys())
      this.registerAfter(upToMs * this.ports.random.next(), agentId, upToMs);
  }

  private registerAfter(delayMs: number, agentId: AgentId, upToMs: number): void {
    this.tries.get(agentId)?.cancel();
    const timer = this.ports.clock.after(delayMs, () => this.register(agentId, upToMs));
    this.tries.set(agentId, timer);
  }

  private register(agentId: AgentId, upToMs: number): void {
    if (this.registered.has(agentId)) return;
    this.say(agentId, {
      type: 'register',
      epoch: this.leader!.epoch,
      info: {
        hostname: `${agentId}.example.org`,
        total: { cpus: 20, mem: 64 * 1024, disk: 100_000, gpus: 0, ports: [[31_000, 32_000]] },
        attributes: { rack: `r${agentId.slice(-2)}` },
        version: '1',
        protocolVersion: AGENT_PROTOCOL_VERSION,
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
    const nextMs = Math.min(LAST_RETRY_MS, 2 * upToMs);
    this.registerAfter((nextMs * (1 + this.ports.random.next())) / 2, agentId, nextMs);
  }

  private obey(agentId: AgentId, order: MasterMessage): void {
    const { epoch } = order;
    if (order.type === 'registered') {
      this.registered.add(agentId);
      this.say(agentId, { type: 'epochAccepted', epoch });
    } else if (order.type === 'ping') this.say(agentId, { type: 'pong', epoch });
    else if (order.type === 'launch')
      for (const [index, state] of this.states.entries())
        this.say(agentId, {
          type: 'status',
          epoch,
          update: {
            attemptId: order.attemptId,
            number: index + 1,
            state,
            atMs: this.ports.clock.wallMs(),
          },
        });
  }

  private say(agentId: AgentId, message: AgentMessageBody): void {
    const subject = this.subjects.toMaster(this.leader!.masterId);
    this.ports.transport.publish(subject, pack({ ...message, agentId }));
  }
}
