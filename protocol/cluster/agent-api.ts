/**
 * The public operator API for agents: `mz.cluster.agents`, `mz.cluster.drain`,
 * `mz.cluster.undrain`, `mz.cluster.unreserve` and `mz.cluster.gone`. Unknown fields are rejected.
 */
import { z } from 'zod';
import {
  auditSettings,
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { roleName } from '../resources/mesos-resources.ts';
import type { Resources } from '../resources/resources.ts';
import { listAgentProblems } from './agent-problems.ts';
import type { AgentView, DrainView } from './cluster-api.ts';

/** One year. A larger value is assumed to be in the wrong unit. */
const WITHIN_SECONDS_MAX = 365 * 86_400;
const idExpected = 'expected the id of an agent';
const withinExpected = `expected seconds, from 0 to ${WITHIN_SECONDS_MAX}`;

const agentId = z.string(idExpected).regex(/^[A-Za-z0-9_-]{1,128}$/, idExpected);

export const agentEndpoints = {
  'cluster.agents': defineEndpoint({
    description: 'Lists agents in pages, including drained and gone ones.',
    request: z.strictObject({
      after: z.string().optional().describe('The last agent of the previous page'),
      limit: z
        .int()
        .min(1)
        .max(limits.listPage)
        .default(100)
        .describe('Maximum number of agents per page'),
    }),
    reply: replyType<{
      readonly agents: readonly AgentEntry[];
      readonly more: boolean;
      /** The leader was just elected, and idle agents may not have re-registered yet. */
      readonly mayBeIncomplete?: true;
    }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'cluster.drain': defineEndpoint({
    description:
      'Drains an agent: it gets no new tasks, except those whose time limit ends before a given deadline.',
    request: z.strictObject({
      agentId,
      withinSeconds: z
        .number(withinExpected)
        .min(0, withinExpected)
        .max(WITHIN_SECONDS_MAX, withinExpected)
        .optional()
        .describe(
          'Tasks still running after this time are killed; by default they run to completion. Services move their instances themselves',
        ),
      graceSecondsMax: z
        .number(withinExpected)
        .min(0, withinExpected)
        .optional()
        .describe('Caps the grace period between SIGTERM and SIGKILL at the deadline'),
      thenGone: z
        .boolean()
        .optional()
        .describe(
          "Mark the agent as gone once it is drained and has no user's volume, and start no task there meanwhile",
        ),
      reason: z
        .string()
        .max(limits.agentReasonCharacters)
        .regex(/^\P{Cc}+$/u, 'expected one line of text')
        .optional()
        .describe('Shown in the lists of agents'),
    }),
    /** The agent after the change. */
    reply: replyType<AgentEntry>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: true,
  }),
  'cluster.undrain': defineEndpoint({
    description: 'Returns a drained agent to scheduling.',
    request: z.strictObject({ agentId }),
    reply: replyType<AgentEntry>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: true,
  }),
  'cluster.gone': defineEndpoint({
    description: 'Marks an agent as gone: its tasks are lost, and its id can never register again.',
    request: z.strictObject({
      agentId,
      loseVolumes: z
        .boolean()
        .optional()
        .describe('Give up its volumes; without this, an agent that has any is refused'),
      dryRun: z.boolean().optional().describe('Changes nothing, but is refused in the same cases'),
    }),
    reply: replyType<AgentEntry & AgentLosses>(),
    permission: 'operator',
    audit: (request) => (request.dryRun ? undefined : auditSettings(request)),
    webUi: true,
  }),
  'cluster.unreserve': defineEndpoint({
    description: "Releases a role's dynamic reservations on an agent.",
    request: z.strictObject({
      agentId,
      role: roleName.describe('Release all reservations of this role on the agent'),
    }),
    reply: replyType<AgentEntry>(),
    permission: 'operator',
    audit: auditSettings,
    webUi: false,
  }),
};

export const agentRequests = requestSchemas(agentEndpoints);
export type AgentReplies = EndpointReplies<typeof agentEndpoints>;

/**
 * `draining`: still runs tasks, or accepts short ones. `drained`: runs none, and will start none.
 * `unhealthy`: starts none until its health check passes.
 */
export type AgentState = AgentView['state'] | 'draining' | 'drained' | 'unhealthy' | 'gone';

/** An unreachable agent has its last resources, if they are known. A gone agent has none. */
export interface AgentEntry {
  readonly agentId: string;
  readonly hostname: string;
  readonly alias?: AgentView['alias'];
  /** The name in `host.list`. Absent for an agent that was started by hand. */
  readonly host?: string;
  /** With `host`: since when the agent is down. Absent while it still has time to register. */
  readonly downSinceMs?: number;
  /** The IP address with which it has registered. */
  readonly ip?: string | undefined;
  readonly state: AgentState;
  readonly total?: AgentView['total'];
  readonly available?: AgentView['available'];
  readonly lending?: AgentView['lending'];
  readonly attributes: AgentView['attributes'];
  readonly attempts: number;
  /** During a drain: how many of `attempts` are instances of services, if any are. */
  readonly serviceInstances?: number;
  /** Present while a drain is in effect, whatever the agent's state. */
  readonly drain?: DrainView;
  readonly fault?: AgentView['fault'];
  readonly launchProblems?: AgentView['launchProblems'];
  /** During a fault: the part of `total` that is neither allocated nor available. */
  readonly withdrawn?: AgentView['total'];
  readonly goneSinceMs?: number;
  /** Why the agent lends no cpus to revocable tasks, whatever is idle. */
  readonly whyNotLending?: string;
  /** The reservations of frameworks, in use or not. Included in `total`. */
  readonly reserved?: readonly { readonly role: string; readonly resources: Resources }[];
}

export function deriveAgentState({
  state,
  drain,
  fault,
  attempts,
}: Pick<AgentView, 'state' | 'drain' | 'fault' | 'attempts'>): AgentState {
  if (drain === undefined && state === 'active' && fault?.scope === 'host') return 'unhealthy';
  if (drain === undefined || state === 'unreachable') return state;
  return attempts > 0 || drain.acceptsTasks ? 'draining' : 'drained';
}

/** Returns the reasons of the agent's drain and problems, if it has any. */
export function formatAgentReason(agent: Pick<AgentEntry, 'drain' | 'fault' | 'launchProblems'>) {
  return [agent.drain?.reason, ...listAgentProblems(agent)].filter(Boolean).join('; ') || undefined;
}

/** What the cluster has lost with an agent. Absent if the agent was already marked as gone. */
export interface AgentLosses {
  /** The attempts that the agent had. Their tasks run again if they allow it. */
  readonly lostAttempts?: number;
  /** `services` wait for the volume, until its owner sends `volume.accept`. */
  readonly lostVolumes?: readonly { name: string; owner: string; services: readonly string[] }[];
  /** The services that had an instance on the agent, or waited for it. */
  readonly services?: readonly string[];
}
