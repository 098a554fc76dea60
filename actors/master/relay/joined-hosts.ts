/**
 * Acts on behalf of the agents of *joined* hosts, which were added with `mesozoo join` and are
 * trusted only with their own tasks (docs/design/access.md#joined-hosts): announces the leader to
 * them, maintains their znodes, and republishes the output that was requested from them. It does
 * the first two for all other agents too (docs/design/masters.md#agents-without-sessions).
 */
import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import type { AgentMessages } from '#protocol/agents/messages.ts';
import { pack } from '#protocol/core/codec.ts';
import type { AgentId, AttemptId, Epoch, TaskId } from '#protocol/core/ids.ts';
import { inboxPrefixes, isInbox, parseInboxHost, type Subjects } from '#protocol/nats/subjects.ts';
import type { RecipeDeps } from '../../client/recipes/common.ts';
import type { Delivery, Transport } from '../../ports/actor.ts';
import type { MasterOptions } from '../config/options.ts';
import type { Agent } from '../model/agent.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import { AgentZnode } from './agent-znode.ts';

export interface JoinedHostProxyDeps extends RecipeDeps {
  readonly transport: Transport;
  readonly options: Pick<MasterOptions, 'cluster' | 'masterId' | 'hostname' | 'digest'>;
  readonly subjects: Subjects;
  readonly epoch: Epoch;
  readonly agents: AgentRegistry;
  readonly launches: LaunchStore;
  readonly leader: LeaderStatus;
}

/**
 * The master's time per registration. Agents spread their registrations, since late replies would
 * cause retries.
 */
const REGISTRATION_MS = 0.15;
const ZNODE_INTERVAL_MS = 1_000;
/**
 * The agent's lease starts later than the master's, and its last output may still be in transit.
 */
const LEASE_SLACK_MS = 5_000;
/** `<cluster>.agent.of.<host>.…` */
const HOST_TOKEN_INDEX = 3;

export class JoinedHostProxy {
  private readonly deps: JoinedHostProxyDeps;
  private readonly znodes = new Map<
    Agent,
    { znode: AgentZnode; presence: AgentMessages['presence'] }
  >();
  /** Monotonic lease expiry, by the subject on which the host sends the output. */
  private readonly outputs = new Map<string, number>();

  constructor(deps: JoinedHostProxyDeps) {
    this.deps = deps;
  }

  /**
   * `receive` gets the agents' messages to this master, with the host that NATS has authenticated.
   */
  begin(receive: (delivery: Delivery, host: string) => void): void {
    const { transport, subjects, options, epoch } = this.deps;
    const { masterId, hostname } = options;
    const leading = { type: 'leading', masterId, epoch, hostname };
    // A master without a quorum may have a successor, which the agent must seek on other servers.
    const answer = (reply: string) => {
      if (this.deps.leader.isReachable()) transport.publish(reply, pack(leading));
    };
    const listen = (pattern: string, handler: typeof receive) =>
      transport.subscribe(pattern, (delivery) =>
        handler(delivery, delivery.subject.split('.')[HOST_TOKEN_INDEX]!),
      );
    listen(subjects.toMaster(masterId, '*'), receive);
    listen(subjects.relayFromHost('*', '>'), (delivery, host) => this.republish(delivery, host));
    listen(subjects.seekLeader('*'), ({ reply = '' }, host) => {
      if (isInbox(reply) && parseInboxHost(reply) === host) answer(reply);
    });
    transport.subscribe(subjects.seekLeader(), ({ reply = '' }) => {
      if (isInbox(reply) && reply.startsWith(`${inboxPrefixes.agent}.`)) answer(reply);
    });
    const spreadMs = Math.round(this.deps.agents.size * REGISTRATION_MS);
    transport.publish(subjects.leaderAnnouncement(), pack({ ...leading, spreadMs }));
  }

  /** For `leaseMs`, republishes the agent's output of `topic` on the subjects of the user `to`. */
  allowOutput(agentId: AgentId, to: Subjects, topic: TaskId, leaseMs: number): void {
    const { subjects, clock } = this.deps;
    const host = parseJoinedHost(agentId);
    // An agent that is not on a joined host has the system secret, and publishes its output itself.
    if (host === undefined) return;
    for (const stream of ['stdout', 'stderr'] as const)
      this.outputs.set(
        subjects.relayFromHost(host, to.taskLogs(topic, stream)),
        clock.monotonicMs() + leaseMs + LEASE_SLACK_MS,
      );
  }

  updatePresence(agent: Agent, presence: AgentMessages['presence']): void {
    const existing = this.znodes.get(agent);
    if (existing !== undefined) {
      existing.presence = presence;
      existing.znode.changed();
      return;
    }
    const znode = new AgentZnode(this.deps, {
      agentId: agent.id,
      digest: this.deps.options.digest,
      intervalMs: ZNODE_INTERVAL_MS,
      describe: () => {
        const { machineName: hostname, attributes, total } = agent.info!;
        const { state, available } = this.znodes.get(agent)!.presence;
        return { hostname, state, attributes, total, available };
      },
    });
    this.znodes.set(agent, { znode, presence });
    znode.start();
  }

  tick(): void {
    const { agents, clock } = this.deps;
    for (const [agent, { znode }] of this.znodes) {
      // An agent loses its znode when it is unreachable or removed. If it has registered again
      // since its removal, the registry has another object under its id.
      if (agents.get(agent.id) === agent && agent.chart.state !== 'unreachable') continue;
      znode.stop();
      this.znodes.delete(agent);
    }
    for (const [subject, untilMs] of this.outputs)
      if (untilMs < clock.monotonicMs()) this.outputs.delete(subject);
  }

  private republish({ subject, payload }: Delivery, host: string): void {
    const { transport, subjects } = this.deps;
    const target = subject.slice(subjects.relayFromHost(host, '').length);
    if (this.outputs.has(subject) || this.isOwnInspection(target, host))
      transport.publish(target, payload);
  }

  /**
   * Whether the subject inspects the host's agent or an attempt on it. Unknown attempts pass,
   * because the master forgets an attempt before the agent's last event.
   */
  private isOwnInspection(subject: string, host: string): boolean {
    const { subjects, launches } = this.deps;
    const [, , kind = '', ...rest] = subject.split('.');
    const id = rest.join('.');
    if (id === '' || subject !== subjects.inspect(kind, id)) return false;
    if (kind === 'agent') return parseJoinedHost(id) === host;
    const agentId = launches.get(id as AttemptId)?.agentId;
    const isElsewhere = agentId !== undefined && parseJoinedHost(agentId) !== host;
    return ['attempt', 'health', 'executor', 'delivery'].includes(kind) && !isElsewhere;
  }
}
