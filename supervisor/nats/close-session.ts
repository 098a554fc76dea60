/** Closes the session of a master that has exited, so that a standby takes over at once. */
import type { SessionCredentials } from '#actors/client/contract.ts';
import { type Outcome, RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { isSessionGone } from '#actors/client/session/request-queue.ts';
import type { Transport } from '#actors/ports/actor.ts';
import { pack } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';

/** Together about the session's timeout, after which a further attempt would gain nothing. */
const ATTEMPTS = 5;
const RETRY_MS = 400;

/** Retries through an election of the coords. If no attempt succeeds, the session expires as usual. */
export function closeSession(transport: Transport, session: SessionCredentials): void {
  // A connection that has been closed would throw.
  if (!transport.isConnected()) return;
  const requests = new RequestMultiplexer({ clock: systemClock, random: systemRandom, transport });
  const isClosed = (outcome: Outcome) =>
    outcome.kind === 'reply' || (outcome.kind === 'error' && isSessionGone(outcome.error));
  let attempts = 0;
  const finish = () => {
    clearInterval(timer);
    requests.close();
  };
  const call = requests.open((outcome) => isClosed(outcome) && finish(), { expectMore: true });
  const send = () => {
    if (attempts++ === ATTEMPTS) finish();
    else call.send(createSubjects(DEFAULT_CLUSTER).session('close'), pack(session));
  };
  const timer = setInterval(send, RETRY_MS).unref();
  send();
}
