/** The znodes under which the system keeps its own state. The leading coord makes them; a master waits for them. */
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { Clock, Logger } from '../../ports/actor.ts';

const LOOK_AGAIN_MS = 250;
const LOOK_FOR_CANDIDATE_MS = 50;

/** Calls `there` once they are, while `wanted` says that somebody waits for it. */
export function awaitSystemTree(
  client: CoordClient,
  ports: { readonly clock: Clock; readonly log: Logger },
  wanted: () => boolean,
  there: () => void,
): void {
  // All are made by one multi: where one is, all are.
  client.request('exists', { path: treePaths.frameworks }, (answer) => {
    if (!wanted()) return;
    if (answer.ok && answer.value.exists) {
      there();
      return;
    }
    if (!answer.ok) ports.log.warn('system znodes not read', { error: answer.error.message });
    ports.clock.after(LOOK_AGAIN_MS, () => {
      if (wanted()) awaitSystemTree(client, ports, wanted, there);
    });
  });
}

/** Calls `there` once another master stands for election, or at `untilMs` by the monotonic clock. */
export function awaitOtherCandidate(
  client: CoordClient,
  clock: Clock,
  untilMs: number,
  wanted: () => boolean,
  there: () => void,
): void {
  if (!wanted()) return;
  if (clock.monotonicMs() >= untilMs) {
    there();
    return;
  }
  client.request('exists', { path: treePaths.masters }, (answer) => {
    if (wanted() && answer.ok && answer.value.stat?.numChildren) there();
    else
      clock.after(LOOK_FOR_CANDIDATE_MS, () =>
        awaitOtherCandidate(client, clock, untilMs, wanted, there),
      );
  });
}
