/**
 * What operators ask about agents (public): `mz.cluster.agents`, `mz.cluster.drain`, `mz.cluster.undrain`,
 * `mz.cluster.unreserve` and `mz.cluster.gone`. Unknown fields are refused by name.
 */
import { z } from 'zod';
import type { AgentView, DrainView } from '../cluster/cluster-api.ts';
import { limits } from '../core/limits.ts';
import { roleName } from '../resources/entries.ts';
import type { Resources } from '../resources/resources.ts';

/** A year: longer ones are taken for a mistake in units. */
const WITHIN_SECONDS_MAX = 365 * 86_400;
const idExpected = 'expected the id of an agent';
const withinExpected = `expected seconds, from 0 to ${WITHIN_SECONDS_MAX}`;

const agentId = z.string(idExpected).regex(/^[A-Za-z0-9_-]{1,128}$/, idExpected);

/** By the last token of the subject. */
export const agentRequests = {
  agents: z.strictObject({
    after: z.string().optional().describe('The last agent of the page before'),
    limit: z.int().min(1).max(limits.listPage).default(100).describe('Agents in a page, at most'),
  }),
  drain: z.strictObject({
    agentId,
    withinSeconds: z
      .number(withinExpected)
      .min(0, withinExpected)
      .max(WITHIN_SECONDS_MAX, withinExpected)
      .optional()
      .describe('What runs there then is killed; without it tasks end by themselves'),
    graceSecondsMax: z
      .number(withinExpected)
      .min(0, withinExpected)
      .optional()
      .describe('Between SIGTERM and SIGKILL then, where a task asks for more'),
    thenGone: z.boolean().optional().describe('It is gone for good once nothing runs there'),
  }),
  undrain: z.strictObject({ agentId }),
  gone: z.strictObject({ agentId }),
  unreserve: z.strictObject({
    agentId,
    role: roleName.describe('All that frameworks have reserved for it there'),
  }),
} as const;
export type AgentRequestName = keyof typeof agentRequests;

/** `draining`: gets nothing new, and something runs there; `drained`: nothing does. */
export type AgentState = AgentView['state'] | 'draining' | 'drained' | 'gone';

/** An agent that is away, or gone for good, has no resources. */
export interface AgentEntry {
  readonly agentId: string;
  readonly hostname: string;
  readonly state: AgentState;
  readonly total?: AgentView['total'];
  readonly available?: AgentView['available'];
  readonly attributes: AgentView['attributes'];
  readonly attempts: number;
  /** There while it is drained, whatever its state. */
  readonly drain?: DrainView;
  readonly goneSinceMs?: number;
  /** What frameworks have reserved, in use or not; it is a part of `total`. */
  readonly reserved?: readonly { readonly role: string; readonly resources: Resources }[];
}

export interface AgentReplies {
  agents: {
    readonly agents: readonly AgentEntry[];
    readonly more: boolean;
    /** The leader is so new that agents without tasks may not have found it yet. */
    readonly mayLackSome?: true;
  };
  /** The agent as it is afterwards. */
  drain: AgentEntry;
  undrain: AgentEntry;
  gone: AgentEntry;
  unreserve: AgentEntry;
}

export function agentStateOf({
  state,
  drain,
  attempts,
}: Pick<AgentView, 'state' | 'drain' | 'attempts'>): AgentState {
  if (drain === undefined || state === 'unreachable') return state;
  return attempts > 0 ? 'draining' : 'drained';
}
