/**
 * The interface between the HTTP executor API, which only decodes calls and encodes events, and the
 * agent's custom executors.
 */

import type { TcpEnds } from '#actors/ports/actor.ts';
import type { ExecutorCall, ExecutorEvent } from '#protocol/frameworks/executor-api.ts';

/** The events of one subscription. */
export interface EventStream {
  send(event: ExecutorEvent): void;
  end(): void;
}

/** `gone` must be called once, asynchronously, when the stream breaks. */
export type OpenStream = (gone: () => void) => EventStream;

/** An executor authenticates with its token, or by calling from one of its own processes. */
export interface ExecutorCredentials {
  /** MESOS_EXECUTOR_AUTHENTICATION_TOKEN. Most libraries send none. */
  readonly token: string | undefined;
  readonly connection: TcpEnds | undefined;
  /** The caller needs no authentication: it is on this host, and local callers need no password. */
  readonly isTrusted: boolean;
}

export interface CallResponder {
  /** Called synchronously for SUBSCRIBE. */
  readonly open: OpenStream;
  /**
   * Accepts any other call. An update is checkpointed by then, because some executors never retry.
   */
  readonly accept: () => void;
}

export interface ExecutorService {
  /**
   * Throws NO_FRAMEWORK, NO_EXECUTOR, AUTH_FAILED, UNAVAILABLE, NOT_SUBSCRIBED or
   * TOO_MANY_REQUESTS, without changing any state.
   */
  receive(call: ExecutorCall, caller: ExecutorCredentials, responder: CallResponder): void;
}
