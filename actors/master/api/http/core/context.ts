/** The contexts and the handler interface that the parts of the master's HTTP API share. */

import type { MasterOptions } from '#actors/master/config/options.ts';
import type { ServingLeadership } from '#actors/master/kernel/kernel.ts';
import type { HttpReply, Ports } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';

/** Available on every master, leader or standby. */
export interface MasterContext {
  readonly ports: Ports;
  readonly options: MasterOptions;
  /** Wall-clock time. */
  readonly startedAtMs: number;
  /**
   * Returns the leadership once recovery is complete, and only while no other master can be the
   * leader.
   */
  readonly servingLeadership: () => ServingLeadership | undefined;
}

export interface LeaderContext extends MasterContext {
  readonly leadership: ServingLeadership;
}

export interface CallerContext extends LeaderContext {
  readonly caller: Caller;
}

/** A group of paths that only the leader serves. Standby masters redirect them to the leader. */
export interface LeaderRoutes {
  readonly paths: readonly string[];
  /** Called once per leadership, on the first request for one of the paths. */
  open(context: LeaderContext): LeaderHandler;
}

export interface LeaderHandler {
  /**
   * A response is sent after all earlier writes are committed, or becomes 503 if the leadership
   * ends first. A stream writes immediately, so its events must go through `writes.afterwards`; it
   * ends with the leadership.
   */
  handle(request: RoutedRequest, reply: HttpReply, caller: Caller): void;
}
