/** What a door for custom executors needs of the agent. It reads calls and writes events, and decides nothing. */
import type { ExecutorCall, ExecutorEvent } from '../../../../protocol/frameworks/executor-api.ts';
import type { TcpEnds } from '../../../ports/actor.ts';

/** The events of one subscription. */
export interface EventStream {
  send(event: ExecutorEvent): void;
  end(): void;
}

/** `gone`: to be called once when the stream breaks, never inside a call. */
export type OpenStream = (gone: () => void) => EventStream;

/** Who calls. It proves that it is the executor by its token, or else by being one of the executor's processes. */
export interface ExecutorCredentials {
  /** MESOS_EXECUTOR_AUTHENTICATION_TOKEN. Most libraries send none. */
  readonly token: string | undefined;
  readonly connection: TcpEnds | undefined;
  /** It needs no proof: it is on this machine, where nobody needs a password. */
  readonly isBelieved: boolean;
}

export interface Answers {
  /** Called inside a SUBSCRIBE. */
  readonly open: OpenStream;
  /** Of any other call. An update is on disk by then: some executors never send one again. */
  readonly taken: () => void;
}

export interface ExecutorService {
  /** Throws NO_FRAMEWORK, NO_EXECUTOR, AUTH_FAILED, UNAVAILABLE, NOT_SUBSCRIBED, TOO_MANY_REQUESTS; nothing has changed then. */
  receive(call: ExecutorCall, caller: ExecutorCredentials, answers: Answers): void;
}
