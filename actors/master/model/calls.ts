/** Framework calls in the form in which the NATS and HTTP APIs pass them to the call handler. */
import type { AcceptCall, CallReplies, FrameworkCall } from '#protocol/frameworks/framework-api.ts';
import type { Operation } from '#protocol/frameworks/operation-api.ts';

/** Placeholder for an operation that failed the API's validation. Its error is reported in order with the other operations. */
export interface MalformedOperation {
  readonly type: 'MALFORMED';
  readonly message: string;
  readonly id?: { readonly value: string } | undefined;
  readonly tasks: readonly unknown[];
  readonly isGroup?: boolean;
}

export interface Acceptance extends Pick<AcceptCall['accept'], 'filters'> {
  readonly offer_ids: readonly { readonly value: string }[];
  readonly operations: readonly (Operation | MalformedOperation)[];
  /** Mesos' semantics: the call never fails; an invalid operation is dropped and the others are applied. */
  readonly dropsInvalid?: boolean;
}

/** RESERVE, UNRESERVE, CREATE or DESTROY. */
export type ReservationOperation = Exclude<Operation, { type: 'LAUNCH' | 'LAUNCH_GROUP' }>;

type CallWithoutReply = Exclude<FrameworkCall, { type: 'ACCEPT' | 'SIGNAL' | keyof CallReplies }>;
type WithoutCaller<Call> = Call extends unknown ? Omit<Call, 'framework_id' | 'stream_id'> : never;

/** A call that changes state. The framework learns the outcome from events, not from the reply. */
export type MutatingCall =
  WithoutCaller<CallWithoutReply> | { readonly type: 'ACCEPT'; readonly accept: Acceptance };
