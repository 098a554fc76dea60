/**
 * Cluster summaries (public API): `mz.cluster.overview`, `search`, `frameworks` and `quorum`. The
 * size of a reply does not grow with the cluster. Times are milliseconds since 1970.
 */

import { z } from 'zod';
import {
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import type { AgentEntry, AgentState } from './agent-api.ts';
import type { ClusterState, LendingView, Ratios } from './cluster-api.ts';
import type { HostSummary } from './host-api.ts';
import type { Problem } from './problems.ts';
import type { Amounts } from './role-api.ts';

/** In sort order: states that need attention come first. */
export const agentStates: readonly AgentState[] = [
  'unreachable',
  'registering',
  'unhealthy',
  'draining',
  'drained',
  'active',
  'gone',
];

export const overviewEndpoints = {
  'cluster.overview': defineEndpoint({
    description: 'Returns cluster utilization, alerts, and per-minute statistics of the last hour.',
    request: z.strictObject({}),
    reply: replyType<Overview>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'cluster.search': defineEndpoint({
    description: 'Searches, counts and sorts agents, with their allocated and used resources.',
    request: z.strictObject({
      search: z
        .string()
        .max(limits.searchCharacters)
        .default('')
        .describe(
          'Terms that must each occur in the id, the host name or an attribute (`rack=r1`)',
        ),
      agentId: z.string().max(128).optional().describe('Only the agent with this id or name'),
      states: z
        .array(z.enum(agentStates))
        .max(agentStates.length)
        .optional()
        .describe('Only these'),
      sort: z
        .enum(['state', 'name', 'cpus', 'mem', 'gpus', 'tasks'])
        .default('state')
        .describe('Sorts agents that need attention first, by name, or the most allocated first'),
      offset: z.int().min(0).default(0).describe('Index of the first agent to return, from 0'),
      limit: z.int().min(0).max(limits.listPage).default(100).describe('Maximum number of agents'),
    }),
    /** `counts` ignores the `states` filter. */
    reply: replyType<{ counts: AgentCounts; found: number; agents: readonly AgentRow[] }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'cluster.frameworks': defineEndpoint({
    description: 'Lists frameworks in pages, or returns one with its offers and tasks.',
    request: z.strictObject({
      frameworkId: z
        .string()
        .max(256)
        .optional()
        .describe('Only this framework, with its offers and tasks'),
      after: z.string().max(256).optional().describe('The last id of the previous page'),
      limit: z
        .int()
        .min(1)
        .max(limits.listPage)
        .default(100)
        .describe('Maximum number of frameworks, or of offers and tasks of a single framework'),
    }),
    reply: replyType<{
      frameworks: readonly FrameworkRow[];
      more: boolean;
      details?: FrameworkDetails;
    }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'cluster.quorum': defineEndpoint({
    description: 'Returns the leading master and the status of each coord.',
    request: z.strictObject({}),
    /** `coords` lists only the coords that replied. */
    reply: replyType<Pick<ClusterState, 'leader' | 'coords'>>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
};

export const overviewRequests = requestSchemas(overviewEndpoints);
export type OverviewReplies = EndpointReplies<typeof overviewEndpoints>;

/** `allocated`: to tasks and offers. `used`: measured usage of cpus and mem. */
export interface ResourceSummary {
  readonly total: Amounts;
  readonly allocated: Amounts;
  readonly used: Amounts;
  /** Absent if nothing is lendable or lent. */
  readonly lending?: LendingView | undefined;
}

export interface AgentRow
  extends ResourceSummary,
    Pick<AgentEntry, 'agentId' | 'hostname' | 'state' | 'attributes' | 'attempts'>,
    Pick<AgentEntry, 'host' | 'downSinceMs' | 'launchProblems'>,
    Pick<AgentEntry, 'drain' | 'fault' | 'goneSinceMs' | 'reserved'> {
  readonly registeredAtMs?: number | undefined;
  /** For an active agent: its last registration, undrain or repair under this leader. */
  readonly activeSinceMs?: number | undefined;
  /**
   * For an unreachable agent: the time of its last heartbeat, and the time at which its tasks will
   * be declared lost.
   */
  readonly unreachable?: {
    readonly sinceMs?: number | undefined;
    readonly untilMs?: number | undefined;
  };
}

/**
 * One agent, or a sample of many with a similar allocation. Values are fractions of its capacity,
 * from 0 to 1.
 */
export interface Column {
  readonly agentId?: string;
  readonly state?: AgentState;
  readonly allocated: number;
  readonly used: number;
  /** What is lent to revocable tasks, and their part of `used`. Absent if nothing is lent. */
  readonly lent?: number;
  readonly revocableUsed?: number;
}

export interface Minute extends Ratios {
  readonly atMs: number;
  /** Submitted tasks that ended in this minute. */
  readonly finished: number;
  readonly failed: number;
}

export type AgentCounts = Readonly<Partial<Record<AgentState, number>>>;

export interface Overview {
  readonly agents: AgentCounts;
  /** The sum over all reachable agents. */
  readonly resources: ResourceSummary;
  /**
   * For cpus, mem and gpus. Up to `limits.overviewColumns` agents: one column per agent, by name,
   * null if it lacks the resource. With more agents: that many samples, the most allocated first.
   */
  readonly columns: Readonly<Record<string, readonly (Column | null)[]>>;
  /** The first few unreachable or draining agents. */
  readonly unavailableAgents: readonly AgentRow[];
  /** The first few hosts with an outage. */
  readonly downHosts?: readonly HostSummary[];
  /** The first few agents with a fault or a launch problem. */
  readonly faultyAgents?: readonly AgentRow[];
  /** The most recent agents that this leader removed because they were unreachable. */
  readonly removedAgents: readonly { agentId: string; hostname: string; lastHeartbeatMs: number }[];
  /**
   * The first few requests that would not fit on any agent even if it were empty, each with the
   * number of equivalent requests. For the instances of services, see `service.list`.
   */
  readonly unschedulable: readonly {
    readonly frameworkId: string;
    /** Set if the request belongs to a submitted task. */
    readonly taskId?: string | undefined;
    /** The name and number of that task. */
    readonly name?: string;
    readonly number?: number;
    readonly role: string;
    readonly resources: Amounts;
    readonly count: number;
  }[];
  /** The first few disconnected frameworks that still have tasks. */
  readonly disconnectedFrameworks: readonly FrameworkRow[];
  /** The most severe first. */
  readonly problems: readonly Problem[];
  /**
   * The last hour, oldest first; the last minute is incomplete. Null values are unknown, or 0 ÷ 0.
   */
  readonly minutes: readonly Minute[];
}

export interface FrameworkRow {
  readonly frameworkId: string;
  readonly name: string;
  readonly owner: string;
  /** The state of the framework's statechart, such as `subscribed.active`. */
  readonly state: string;
  /** True for the framework that runs submitted tasks. */
  readonly isBundled: boolean;
  readonly roles: readonly string[];
  readonly subscribedAtMs: number;
  /** Launched and not ended. */
  readonly tasks: number;
  readonly requests: number;
  readonly offers: number;
  /** Resources allocated to its tasks and offers. */
  readonly allocated: Amounts;
}

export interface FrameworkDetails {
  /** Outstanding offers, oldest first. */
  readonly offers: readonly (Placed & { readonly offerId: string })[];
  readonly tasks: readonly (Placed & {
    readonly taskId: string;
    readonly attemptId: string;
    readonly name: string;
    readonly state: string;
  })[];
}

interface Placed {
  readonly agentId: string;
  readonly role: string;
  readonly resources: Amounts;
  readonly sinceMs: number;
}
