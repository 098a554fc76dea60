/** What changes something at the HTTP door is judged, and stands in the audit, as over NATS. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { HttpAnswer, HttpRequest } from '../../../ports/actor.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { textAnswer } from '../../../shared/http/answers.ts';
import type { Audit, Deed } from '../../auth/audit.ts';

/** For the audit. */
export function placeOf({ connection }: HttpRequest): string {
  return connection === undefined ? 'HTTP' : `HTTP ${connection.peerAddress}`;
}

/** `change` throws NOT_ALLOWED before it changes anything: that is 403. Other errors go on. */
export function audited(
  audit: Pick<Audit, 'note'>,
  caller: Caller,
  deed: Deed,
  change: () => HttpAnswer,
): HttpAnswer {
  try {
    const answer = change();
    if (answer.status < 300) audit.note(caller, deed);
    return answer;
  } catch (error) {
    if (!(error instanceof MesozooError) || error.code !== 'NOT_ALLOWED') throw error;
    audit.note(caller, { ...deed, refused: error.message });
    return textAnswer(403, error.message);
  }
}
