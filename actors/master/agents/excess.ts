/**
 * What our own agent never says, and the readers of protocol/agents/orders.ts let pass to stay quick. From a joined machine it is
 * refused: it would reach znodes, offers and the statuses of frameworks.
 */

import type { AgentMessage, StatusUpdate } from '../../../protocol/agents/orders.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { statusDetails } from '../../../protocol/frameworks/executor-api.ts';

/** Of an update beside its message, which is cut, and the data and labels of an executor. */
const UPDATE_BYTES = 4096;
/** Sums of what tasks have used must stay numbers. */
const CPU_SECONDS_MAX = 1e12;
/** The longest name that DNS has. */
const HOSTNAME_MAX = 253;

export function isExcessive(message: AgentMessage): boolean {
  switch (message.type) {
    case 'register': {
      const { info, attempts } = message;
      return (
        bytesOf(info) > limits.agentInfoBytes ||
        info.hostname.length > HOSTNAME_MAX ||
        new Set(attempts.map(({ attemptId }) => attemptId)).size < attempts.length ||
        attempts.some(
          ({ resources, unacknowledged }) =>
            bytesOf(resources) > limits.agentInfoBytes || unacknowledged.some(isOdd),
        )
      );
    }
    case 'status':
      return isOdd(message.update);
    case 'usage':
      return message.attempts.some((attempt) => bytesOf(attempt) > UPDATE_BYTES);
    case 'pong':
    case 'presence':
      return bytesOf(message) > limits.agentInfoBytes;
    default:
      return false;
  }
}

function isOdd({ message, ...update }: StatusUpdate): boolean {
  if ((update.used?.cpuSeconds ?? 0) > CPU_SECONDS_MAX) return true;
  if (bytesOf(update) > limits.statusDetailsBytes + UPDATE_BYTES) return true;
  return update.details !== undefined && !statusDetails.strict().safeParse(update.details).success;
}

/** As JSON, in which much of it is kept and shown; without end where that cannot hold it. */
function bytesOf(value: object): number {
  try {
    return JSON.stringify(value).length;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
