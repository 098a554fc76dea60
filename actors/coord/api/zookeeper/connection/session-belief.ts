/**
 * How long a client may go on believing in its session. Who holds a lock through ZooKeeper's protocol lets go when its
 * connection ends, or by itself when nothing has come for two thirds of the session's timeout. The next one is let in when
 * a leader has ended the session: that is its timeout after what a majority has heard of it, at the earliest. So
 *
 * - for a third of the timeout after that everything is answered; what comes later waits until a majority knows that it came.
 *   An answer makes the client believe for two thirds more, also when it is the last that reaches it;
 * - after two thirds the connection is closed. In what is left the client can take its session to another member.
 *
 * One that says nothing for a third of the timeout sends a ping: in quiet times nothing waits, and nothing is closed.
 */
import { answeredForMs, toleratedSilenceMs } from '../../../../core/session-margins.ts';

export interface BeliefOptions {
  readonly timeoutMs: number;
  /** When the client asked for the session, or came back to it. */
  readonly beganMs: number;
  readonly reportIntervalMs: number;
  /** When the session was heard of, of which a majority knows. */
  readonly confirmedMs: () => number | undefined;
}

/** A member that stood still finds everything old, and has had no time to tell anybody what has come since. */
const LOOKS = 2;

export class SessionBelief {
  private readonly options: BeliefOptions;
  private knownMs: number;
  private looksInDoubt = 0;

  constructor(options: BeliefOptions) {
    this.options = options;
    this.knownMs = options.beganMs;
  }

  /** Whether what came then may be answered. */
  mayAnswer(heardMs: number): boolean {
    const { timeoutMs, reportIntervalMs } = this.options;
    return this.isKnownWithin(answeredForMs(timeoutMs, reportIntervalMs), heardMs);
  }

  /** Now and then, with when the client was heard last: whether its connection must be closed. */
  isOver(heardMs: number, nowMs: number): boolean {
    const isKnown = this.isKnownWithin(toleratedSilenceMs(this.options.timeoutMs), nowMs);
    // Of a client that is silent itself there is nothing that anybody else should have heard.
    this.looksInDoubt = isKnown || heardMs <= this.knownMs ? 0 : this.looksInDoubt + 1;
    return this.looksInDoubt >= LOOKS;
  }

  private isKnownWithin(periodMs: number, atMs: number): boolean {
    if (atMs - this.knownMs <= periodMs) return true;
    this.knownMs = Math.max(this.knownMs, this.options.confirmedMs() ?? this.knownMs);
    return atMs - this.knownMs <= periodMs;
  }
}
