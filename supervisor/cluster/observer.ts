/**
 * Observes the cluster through NATS requests: which coord and master are the leaders, and which
 * agents are registered.
 */
import type { MemberState } from '#actors/coord/server/member-state.ts';
import type { Transport } from '#actors/ports/actor.ts';
import type { AgentEntry, AgentReplies } from '#protocol/cluster/agent-api.ts';
import type { AgentView, ClusterState } from '#protocol/cluster/cluster-api.ts';
import type { LogLevelReply } from '#protocol/cluster/log-api.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';

export interface ObservedState {
  readonly leadingCoord?: { readonly member: number; readonly ballot: number };
  readonly leadingMaster?: { readonly id: string; readonly epoch: number };
  readonly agents: readonly AgentView[];
}

const REPLY_TIMEOUT_MS = 400;

export class ClusterObserver {
  private readonly transport: Transport;
  private readonly subjects = createSubjects(DEFAULT_CLUSTER);
  /** The coords that have responded at least once, and therefore have their data. */
  readonly seenCoords = new Set<number>();
  private requestCount = 0;
  private readonly pending = new Map<string, (response: unknown) => void>();

  constructor(transport: Transport) {
    this.transport = transport;
    transport.subscribe(`${transport.inbox}.observe.*`, ({ subject, payload, status }) => {
      // A status is NATS' own reply that nobody subscribes to the subject, for example while no
      // master is the leader. It ends the request without a wait for the timeout.
      const response = status === undefined ? decode(payload).value : undefined;
      if (isCoord(response)) this.seenCoords.add(response.id);
      this.pending.get(subject)?.(response);
    });
  }

  /** Never rejects; a component that does not respond is omitted. */
  async observe(): Promise<ObservedState> {
    const [coord, state] = await Promise.all([
      this.request(this.subjects.quorumState(), isLeadingCoord),
      this.request(this.subjects.endpoint('cluster.state'), isClusterState),
    ]);
    return {
      ...(coord && { leadingCoord: { member: coord.id, ballot: coord.ballot } }),
      ...(state && { leadingMaster: { id: state.leader.masterId, epoch: state.leader.epoch } }),
      agents: state?.agents ?? [],
    };
  }

  /**
   * Whether `count` agents are active. Local agents that are marked as gone count too, since they
   * will never return.
   */
  async hasAgents({ agents, leadingMaster }: ObservedState, count: number): Promise<boolean> {
    const active = agents.filter(({ state }) => state === 'active').length;
    if (active >= count) return true;
    if (leadingMaster === undefined) return false;
    const subject = this.subjects.endpoint('cluster.agents');
    const list = await this.request(subject, isAgentList);
    return active + countGone(list?.agents ?? [], count) >= count;
  }

  /** Returns the state of each coord that responds in time. */
  async listCoords(): Promise<MemberState[]> {
    const coords: MemberState[] = [];
    await this.request(this.subjects.quorumState(), (response): response is never => {
      if (isCoord(response)) coords.push(response);
      return false;
    });
    return coords.sort((a, b) => a.id - b.id);
  }

  /**
   * Whether all these coords are serving requests. A running process may still be loading its data.
   */
  async areServing(coords: readonly number[]): Promise<boolean> {
    const missing = new Set(coords);
    await this.request(this.subjects.quorumState(), (response): response is MemberState => {
      if (isCoord(response) && response.isServing) missing.delete(response.id);
      return missing.size === 0;
    });
    return missing.size === 0;
  }

  /**
   * Whether all these processes respond. The leader's state is not enough: it still lists an agent
   * that has just died, and omits standby masters. Every process answers the log level request with
   * its name.
   */
  async areResponding(processes: readonly string[]): Promise<boolean> {
    const missing = new Set(processes);
    if (missing.size === 0) return true;
    await this.request(this.subjects.logLevel(), (response): response is LogLevelReply => {
      missing.delete((response as LogLevelReply).process);
      return missing.size === 0;
    });
    return missing.size === 0;
  }

  /** Resolves with the first response that `accept` matches, or undefined after a timeout. */
  private request<Reply>(
    subject: string,
    accept: (response: unknown) => response is Reply,
  ): Promise<Reply | undefined> {
    this.requestCount += 1;
    const reply = `${this.transport.inbox}.observe.${this.requestCount}`;
    return new Promise((resolve) => {
      const finish = (response: Reply | undefined) => {
        clearTimeout(timer);
        this.pending.delete(reply);
        resolve(response);
      };
      const timer = setTimeout(() => finish(undefined), REPLY_TIMEOUT_MS);
      this.pending.set(reply, (response) => {
        if (response === undefined) finish(undefined);
        else if (accept(response)) finish(response);
      });
      this.transport.publish(subject, encode({}, 'msgpack'), { reply });
    });
  }
}

function isCoord(response: unknown): response is MemberState {
  const { id, role } = (response ?? {}) as Partial<MemberState>;
  return typeof id === 'number' && typeof role === 'string';
}

function isLeadingCoord(response: unknown): response is MemberState {
  return isCoord(response) && response.role === 'leading';
}

function isClusterState(response: unknown): response is ClusterState {
  return (response as Partial<ClusterState>).leader !== undefined;
}

function isAgentList(response: unknown): response is AgentReplies['agents'] {
  return (response as Partial<AgentReplies['agents']>).agents !== undefined;
}

/**
 * Counts the gone agents among agent-1 to agent-`count`. An agent whose data was deleted has
 * returned under a new id, and is not counted.
 */
export function countGone(
  agents: readonly Pick<AgentEntry, 'agentId' | 'state'>[],
  count: number,
): number {
  return Array.from({ length: count }, (_, index) =>
    agents.filter(({ agentId }) => agentId.startsWith(`agent-${index + 1}-`)),
  ).filter((withName) => withName.length > 0 && withName.every(({ state }) => state === 'gone'))
    .length;
}
