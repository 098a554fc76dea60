/**
 * Strict validation of messages from the untrusted agents of joined hosts. The fast decoders in
 * protocol/agents/messages.ts accept oversized and malformed values that a genuine agent never
 * sends, and that would end up in znodes, offers and status updates.
 */

import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import type { AgentMessage, StatusUpdate } from '#protocol/agents/messages.ts';
import { limits } from '#protocol/core/limits.ts';
import { statusDetails } from '#protocol/frameworks/executor-api.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

/**
 * Limit on an update, not counting its message, which is truncated, its report, and an executor's data and
 * labels.
 */
const UPDATE_BYTES = 4096;
/** Limit on each field of an update that the znode of a gang stores for every rank. */
const RANK_FIELD_BYTES = 400;
/** Keeps sums of task usage finite. */
const CPU_SECONDS_MAX = 1e12;
/** The maximum length of a DNS name. */
const HOSTNAME_MAX = 253;

/** Returns an error message if a joined host's message about its own agent must be rejected. */
export function validateJoinedAgentMessage(
  message: AgentMessage,
  host: string,
  agents: AgentRegistry,
): string | undefined {
  if (message.type === 'register' && agents.get(message.agentId) === undefined) {
    const others = [...agents.all()].filter(({ id }) => parseJoinedHost(id) === host);
    if (others.length >= limits.agentsPerHost) return 'the host has too many agents';
  }
  return exceedsLimits(message) ? 'the message is oversized or malformed' : undefined;
}

function exceedsLimits(message: AgentMessage): boolean {
  switch (message.type) {
    case 'register': {
      const { info, attempts } = message;
      return (
        jsonLength(info) > limits.agentInfoBytes ||
        info.hostname.length > HOSTNAME_MAX ||
        new Set(attempts.map(({ attemptId }) => attemptId)).size < attempts.length ||
        attempts.some(
          ({ resources, unacknowledged }) =>
            jsonLength(resources) > limits.agentInfoBytes || unacknowledged.some(isInvalidUpdate),
        )
      );
    }
    case 'status':
      return isInvalidUpdate(message.update);
    case 'usage':
      return message.attempts.some((attempt) => jsonLength(attempt) > UPDATE_BYTES);
    case 'pong':
    case 'presence':
      return jsonLength(message) > limits.agentInfoBytes;
    default:
      return false;
  }
}

function isInvalidUpdate({ message, report, ...update }: StatusUpdate): boolean {
  if (report !== undefined && /[^\P{Cc}\t\n]/u.test(report)) return true;
  if ((update.used?.cpuSeconds ?? 0) > CPU_SECONDS_MAX) return true;
  if (jsonLength(update) > limits.statusDetailsBytes + UPDATE_BYTES) return true;
  for (const field of [update.container, update.checks, update.used])
    if (field && Buffer.byteLength(JSON.stringify(field)) > RANK_FIELD_BYTES) return true;
  return update.details !== undefined && !statusDetails.strict().safeParse(update.details).success;
}

/**
 * Returns the size as JSON, the form in which most of it is stored; infinity if it cannot be
 * serialized.
 */
function jsonLength(value: object): number {
  try {
    return JSON.stringify(value).length;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
