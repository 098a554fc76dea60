/**
 * Where requests wait while a leader recovers, or has not heard the quorum for a moment. Most frameworks do not look at
 * the status of a call: one that is refused in the midst of a subscription is lost.
 */
import type { Clock } from '../../../ports/actor.ts';
import type { RoutedRequest } from '../../../shared/http/routes.ts';

/** Longer than a master's session: by then it leads again, or knows that it does not. */
const PATIENCE_MS = 5000;
const BYTES_MAX = 64 * 1024 * 1024;
/** What a request costs beside its body. */
const HEAD_BYTES = 16 * 1024;

interface Waiting {
  readonly untilMs: number;
  readonly bytes: number;
  readonly goOn: () => void;
}

export class Lobby {
  private readonly clock: Clock;
  private readonly line: Waiting[] = [];
  private bytes = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get isEmpty(): boolean {
    return this.line.length === 0;
  }

  /** `goOn` is called at once when there is no room. */
  add({ body }: RoutedRequest, goOn: () => void): void {
    const bytes = HEAD_BYTES + body.length;
    if (this.bytes + bytes > BYTES_MAX) goOn();
    else {
      this.bytes += bytes;
      this.line.push({ untilMs: this.clock.monotonicMs() + PATIENCE_MS, bytes, goOn });
    }
  }

  /** In the order in which they came; while `mustWait`, only those whose time is up. */
  letOut(mustWait: () => boolean): void {
    while (!this.isEmpty && (!mustWait() || this.line[0]!.untilMs <= this.clock.monotonicMs())) {
      const { bytes, goOn } = this.line.shift()!;
      this.bytes -= bytes;
      goOn();
    }
  }
}
