/**
 * The cluster at a glance (public): `mz.cluster.overview`, `search`, `frameworks` and `quorum`. Everybody may ask, and no
 * answer grows with the cluster. Times are milliseconds since 1970. Unknown fields are refused by name.
 */
import { z } from 'zod';
import type { AgentEntry, AgentState } from '../agents/agent-api.ts';
import { limits } from '../core/limits.ts';
import type { ClusterState, Ratios } from './cluster-api.ts';
import type { Amounts } from './role-api.ts';

/** What needs a look first. */
export const agentStates: readonly AgentState[] = [
  'unreachable',
  'registering',
  'draining',
  'drained',
  'active',
  'gone',
];

/** By the last token of the subject. */
export const overviewRequests = {
  overview: z.strictObject({}),
  search: z.strictObject({
    search: z
      .string()
      .max(limits.searchCharacters)
      .default('')
      .describe('Words that all are a part of the id, the host name or an attribute (`rack=r1`)'),
    agentId: z.string().max(128).optional().describe('Only this one'),
    states: z.array(z.enum(agentStates)).max(agentStates.length).optional().describe('Only these'),
    sort: z
      .enum(['state', 'name', 'cpus', 'mem', 'gpus', 'tasks'])
      .default('state')
      .describe('What needs a look, A, or the fullest comes first'),
    offset: z.int().min(0).default(0).describe('The first that is told, from 0'),
    limit: z.int().min(0).max(limits.listPage).default(100).describe('Agents, at most'),
  }),
  frameworks: z.strictObject({
    frameworkId: z.string().max(256).optional().describe('Only this one, with offers and tasks'),
    after: z.string().max(256).optional().describe('The last id of the page before'),
    limit: z
      .int()
      .min(1)
      .max(limits.listPage)
      .default(100)
      .describe('Frameworks in a page, or offers and tasks of the one, at most'),
  }),
  quorum: z.strictObject({}),
} as const;
export type OverviewRequestName = keyof typeof overviewRequests;

/** `held`: by tasks and offers. `used`: as measured, of cpus and mem. */
export interface Fill {
  readonly total: Amounts;
  readonly held: Amounts;
  readonly used: Amounts;
}

export interface AgentLine
  extends Fill,
    Pick<AgentEntry, 'agentId' | 'hostname' | 'state' | 'attributes' | 'attempts'>,
    Pick<AgentEntry, 'drain' | 'goneSinceMs' | 'reserved'> {
  readonly registeredAtMs?: number | undefined;
  /** Of one that is unreachable: when it was last heard, and from when on its tasks are lost. */
  readonly silence?: {
    readonly sinceMs?: number | undefined;
    readonly untilMs?: number | undefined;
  };
}

/** One agent, or one of many that are about as full. Parts of what it has, from 0 to 1. */
export interface Column {
  readonly agentId?: string;
  readonly state?: AgentState;
  readonly held: number;
  readonly used: number;
}

export interface Minute extends Ratios {
  readonly atMs: number;
  /** Task requests that have ended in it. */
  readonly finished: number;
  readonly failed: number;
}

export type AgentCounts = Readonly<Partial<Record<AgentState, number>>>;

export interface Overview {
  readonly agents: AgentCounts;
  /** Of the agents that can be reached, together. */
  readonly fill: Fill;
  /**
   * For cpus, mem and gpus. Of up to `limits.overviewColumns` agents one each, by name, null where it has none of that;
   * of more so many, the fullest first.
   */
  readonly columns: Readonly<Record<string, readonly (Column | null)[]>>;
  /** The first of those that are unreachable or draining. */
  readonly unusual: readonly AgentLine[];
  /** The last of those that fell silent and were given up under this leader. */
  readonly vanished: readonly { agentId: string; hostname: string; heardAtMs: number }[];
  /** The first of the requests that none of the agents could take even if it were empty, each with how many are like it. */
  readonly stuck: readonly {
    readonly frameworkId: string;
    /** Where it is a task request. */
    readonly taskId?: string | undefined;
    readonly role: string;
    readonly resources: Amounts;
    readonly count: number;
  }[];
  /** The first of the frameworks that have tasks, and are not connected. */
  readonly absent: readonly FrameworkLine[];
  readonly warnings: readonly string[];
  /** The last hour, the oldest first; the last has only begun. Null in it is not known, or 0 ÷ 0. */
  readonly minutes: readonly Minute[];
}

export interface FrameworkLine {
  readonly frameworkId: string;
  readonly name: string;
  readonly owner: string;
  /** Of its chart: `subscribed.active`. */
  readonly state: string;
  /** It runs the task requests. */
  readonly isBundled: boolean;
  readonly roles: readonly string[];
  readonly subscribedAtMs: number;
  /** Launched and not ended. */
  readonly tasks: number;
  readonly requests: number;
  readonly offers: number;
  /** By its tasks and offers. */
  readonly held: Amounts;
}

export interface FrameworkDetails {
  /** That it has not answered, the oldest first. */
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

export interface OverviewReplies {
  overview: Overview;
  /** `counts`: of those for which all but `states` holds. */
  search: { counts: AgentCounts; found: number; agents: readonly AgentLine[] };
  frameworks: { frameworks: readonly FrameworkLine[]; more: boolean; details?: FrameworkDetails };
  /** Of the coords those that have answered. */
  quorum: Pick<ClusterState, 'leader' | 'coords'>;
}
