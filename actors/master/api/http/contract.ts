/** What the parts of a master's HTTP door get, and what they give. */
import type { HttpReply, Ports } from '../../../ports/actor.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import type { RoutedRequest } from '../../../shared/http/routes.ts';
import type { Term } from '../../leadership/term.ts';
import type { MasterOptions } from '../../options.ts';

/** A master, whether it leads or not. */
export interface MasterContext {
  readonly ports: Ports;
  readonly options: MasterOptions;
  /** Wall time. */
  readonly startedAtMs: number;
  /** Its leadership, while that is recovered and nobody else can lead. */
  readonly servingTerm: () => Term | undefined;
}

export interface LeaderContext extends MasterContext {
  readonly term: Term;
}

export interface AskedContext extends LeaderContext {
  readonly caller: Caller;
}

/** Paths that only the leader answers; other masters redirect there. */
export interface LeaderPart {
  readonly paths: readonly string[];
  /** Once in a leadership, at the first request for one of the paths. */
  open(context: LeaderContext): OpenedPart;
}

export interface OpenedPart {
  /**
   * An answer leaves when all that was changed before it is decided (writes.ts), and is 503 if the leadership ends
   * first. A stream begins and writes at once, so its events go through `writes.afterwards`; it ends with the leadership.
   */
  handle(request: RoutedRequest, reply: HttpReply, caller: Caller): void;
  /** The leadership is over: for timers. */
  end?(): void;
}
