/**
 * Audit logging and permission errors for HTTP requests that change state, equivalent to those over
 * NATS.
 */

import type { AuditEvent, AuditLog } from '#actors/master/auth/audit-log.ts';
import type { HttpRequest, HttpResponse } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { textResponse } from '#actors/shared/http/responses.ts';
import { MesozooError } from '#protocol/core/errors.ts';

/** Describes the request's origin for the audit log. */
export function describeOrigin({ connection }: HttpRequest): string {
  return connection === undefined ? 'HTTP' : `HTTP ${connection.peerAddress}`;
}

/**
 * Runs `change` and audits it. NOT_ALLOWED, which `change` must throw before it changes anything,
 * becomes 403. Other errors propagate.
 */
export function runAudited(
  audit: Pick<AuditLog, 'record'>,
  caller: Caller,
  event: AuditEvent,
  change: () => HttpResponse,
): HttpResponse {
  try {
    const answer = change();
    if (answer.status < 300) audit.record(caller, event);
    return answer;
  } catch (error) {
    if (!(error instanceof MesozooError) || error.code !== 'NOT_ALLOWED') throw error;
    audit.record(caller, { ...event, denied: error.message });
    return textResponse(403, error.message);
  }
}
