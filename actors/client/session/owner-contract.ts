/** What owner-connection.ts shares with the session client. */
import type { SessionState } from '#machines/quorum/session.ts';
import type { MemberId, SessionId } from '#protocol/core/ids.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Logger, Ports } from '../../ports/actor.ts';
import type { CoordClientOptions } from '../contract.ts';
import type { RequestMultiplexer } from '../request-multiplexer.ts';

/** The session's credentials and its current owner. */
export interface Attachment {
  readonly session: SessionId;
  readonly password: string;
  readonly incarnation: number;
  /** Subject prefix for requests to the owner. Undefined while the session is not attached. */
  readonly ownerSubject: string | undefined;
  readonly member: MemberId;
}

export interface OwnerConnectionDeps {
  readonly ports: Ports;
  readonly options: CoordClientOptions;
  readonly subjects: Subjects;
  readonly log: Logger;
  /** Undefined while the session is closed. */
  readonly requests: () => RequestMultiplexer | undefined;
  /** The subject to which the owner publishes the session's events. */
  readonly eventsTo: () => string;
  readonly state: () => SessionState;
  /** False unless the session is connected, and after the close was sent: the owner then drops the session. */
  readonly canSuspend: () => boolean;
  /**
   * Send time of the oldest request that the current owner has not answered, or now if there is
   * none.
   */
  readonly oldestSentAtMs: () => number;
  /**
   * Called on every attach. `lastWriteNumber` is the number of the session's last applied write.
   */
  readonly onAttached: (lastWriteNumber: number) => void;
  /** Called when the owner is lost, before the search for a new one starts. */
  readonly onLost: () => void;
  /** Called when the quorum reports that the session has expired. */
  readonly onExpired: () => void;
  /** Called when an event that the owner has published did not arrive. */
  readonly onEventMissed: () => void;
  /** Called when a ping was sent or answered, which changes `idleUntilMs`. */
  readonly onPing: () => void;
}
