/**
 * Builds the headers of a NATS service error (ADR-32). `Nats-Service-Error` is human-readable.
 * `Nats-Service-Error-Code` is an HTTP-like status, because NATS clients parse it as a number. The
 * exact error code is in the body.
 */
import type { ErrorBody, ErrorCode } from '#protocol/core/errors.ts';

const statusCodes: Partial<Record<ErrorCode, number>> = {
  AUTH_FAILED: 401,
  NO_AUTH: 403,
  NOT_ALLOWED: 403,
  NO_USER: 404,
  NO_GRANT: 404,
  NO_NODE: 404,
  NO_TASK: 404,
  NO_OUTPUT: 404,
  NO_AGENT: 404,
  NODE_EXISTS: 409,
  NOT_EMPTY: 409,
  BAD_VERSION: 409,
  IDEMPOTENCY_CONFLICT: 409,
  TASK_ENDED: 409,
  SESSION_MOVED: 409,
  SESSION_EXPIRED: 410,
  PAYLOAD_TOO_LARGE: 413,
  TOO_MANY_REQUESTS: 429,
  INTERNAL: 500,
  DISK_FULL: 507,
  DISK_FAILED: 500,
  LOG_DAMAGED: 500,
  STATE_DIVERGED: 500,
  NOT_LEADER: 503,
  UNAVAILABLE: 503,
  CONNECTION_LOST: 503,
  TIMEOUT: 504,
};
const MESSAGE_CHARACTERS_MAX = 300;

export function toServiceErrorCode(code: ErrorCode): number {
  return statusCodes[code] ?? 400;
}

/**
 * Returns one line of printable ASCII. A message may quote client input, which must not be able to
 * inject headers.
 */
export function formatServiceError(error: ErrorBody): string {
  const line = `${error.code}: ${error.message}`.replace(/[^\x20-\x7e]+/g, ' ');
  return line.length > MESSAGE_CHARACTERS_MAX
    ? `${line.slice(0, MESSAGE_CHARACTERS_MAX)}...`
    : line;
}
