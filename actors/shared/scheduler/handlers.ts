/** The handler types for the master's NATS endpoints, which protocol/nats/endpoints.ts declares. */
import type { MesozooError } from '#protocol/core/errors.ts';
import type { EndpointName, MasterReply, MasterRequest } from '#protocol/nats/endpoints.ts';
import type { HoldCause } from '#protocol/tasks/hold-causes.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import type { Caller } from '../auth/caller.ts';

export interface Respond<Reply = unknown> {
  (reply: Reply): void;
  /** The encoding of the reply, for values whose representation depends on it. */
  readonly format: 'json' | 'msgpack';
}

export interface RequestContext<Reply> {
  readonly caller: Caller;
  readonly trace?: TraceContext | undefined;
  /** For `task.submit`: the task must start held. */
  readonly holdCause?: HoldCause | undefined;
  readonly respond: Respond<Reply>;
  readonly refuse: (error: MesozooError) => void;
}

/** A decoded request that has not been validated. */
export type RawRequest = Readonly<Record<string, unknown>>;

/** A handler that may reply later, or that needs one of the hooks. */
export interface DeferredHandler<Request, Reply> {
  /** Calls `respond` or `refuse` once, now or later; or throws MesozooError. */
  readonly handle: (request: Request, context: RequestContext<Reply>) => void;
  /** Admission control before the request is decoded. Must be cheap. Throws MesozooError. */
  readonly admitCaller?: (replySubject: string | undefined) => void;
  /** Admission control before the request is validated. Throws MesozooError. */
  readonly admit?: (input: RawRequest, replySubject: string | undefined) => void;
  /** For a relayed request: returns the caller on whose behalf it was sent. Throws MesozooError. */
  readonly identifyCaller?: (request: Request) => Caller;
  /** Called during shutdown, once no more requests can arrive: long polls must be answered now. */
  readonly onDrained?: () => void;
  /**
   * Reports the rejection of a request that has no reply subject. By default it is logged. `seed`,
   * in [0, 1), is the same if the rejection of a task request is reported again.
   */
  readonly onRefused?: (
    input: RawRequest,
    error: MesozooError,
    owner: string,
    seed: number,
    trace?: TraceContext,
  ) => void;
}

/** The function form returns the reply, or throws MesozooError. */
export type Handler<Request, Reply> =
  ((request: Request, caller: Caller) => Reply) | DeferredHandler<Request, Reply>;

export function toDeferred(handler: Handler<unknown, object>): DeferredHandler<unknown, object> {
  if (typeof handler !== 'function') return handler;
  return { handle: (request, { caller, respond }) => respond(handler(request, caller)) };
}

/** One handler for each of the named endpoints: a missing one is a compile error. */
export type EndpointHandlers<Names extends EndpointName = EndpointName> = {
  readonly [Name in Names]: Handler<MasterRequest<Name>, MasterReply<Name>>;
};

/** The endpoints whose subject starts with one of the given tokens. */
export type EndpointsIn<Area extends string> = Extract<EndpointName, `${Area}.${string}`>;

/** The endpoints that the bundled task framework serves. `task.stats` covers all frameworks, so the master serves it. */
export type BundledEndpoint =
  | Exclude<
      EndpointsIn<'task' | 'workflow' | 'cron' | 'service' | 'config' | 'secret'>,
      'task.stats'
    >
  | 'agent.request.inputs'
  | 'agent.request.images'
  | 'agent.request.use'
  | 'agent.request.task';
