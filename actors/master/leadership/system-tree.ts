/**
 * Preconditions for joining the election. The system znodes are created by the leading coord; a
 * master waits for them.
 */
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { Clock, Logger } from '../../ports/actor.ts';

const RETRY_MS = 250;
const CANDIDATE_POLL_MS = 50;

/** Calls `done` once the system znodes exist. Gives up when `isWanted` returns false. */
export function awaitSystemTree(
  client: CoordClient,
  ports: { readonly clock: Clock; readonly log: Logger },
  isWanted: () => boolean,
  done: () => void,
): void {
  // One multi creates all of them, so checking one is enough.
  client.request('exists', { path: treePaths.frameworks }, (answer) => {
    if (!isWanted()) return;
    if (answer.ok && answer.value.exists) {
      done();
      return;
    }
    if (!answer.ok)
      ports.log.warn('cannot read the system znodes; retrying', { error: answer.error.message });
    ports.clock.after(RETRY_MS, () => {
      if (isWanted()) awaitSystemTree(client, ports, isWanted, done);
    });
  });
}

/** Calls `done` once another master is a candidate, or at the monotonic time `untilMs`. */
export function awaitOtherCandidate(
  client: CoordClient,
  clock: Clock,
  untilMs: number,
  isWanted: () => boolean,
  done: () => void,
): void {
  if (!isWanted()) return;
  if (clock.monotonicMs() >= untilMs) {
    done();
    return;
  }
  client.request('exists', { path: treePaths.masters }, (answer) => {
    if (isWanted() && answer.ok && answer.value.stat?.numChildren) done();
    else
      clock.after(CANDIDATE_POLL_MS, () =>
        awaitOtherCandidate(client, clock, untilMs, isWanted, done),
      );
  });
}
