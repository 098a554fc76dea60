/** A framework's connection to the leading master. */
import type { MesozooError } from '#protocol/core/errors.ts';
import type {
  CallReply,
  CallType,
  FrameworkCallInput,
} from '#protocol/frameworks/framework-api.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';

type WithoutSubscription<Call> = Call extends unknown
  ? Omit<Call, 'framework_id' | 'stream_id' | 'sequence' | 'events'>
  : never;
/** A call without the fields that identify the subscription. The link adds them. */
export type CallBody = WithoutSubscription<Exclude<FrameworkCallInput, { type: 'SUBSCRIBE' }>>;
export type CallBodyFor<Type extends CallType> = Extract<CallBody, { type: Type }>;

export type CallResult<Type extends CallType> =
  | { readonly ok: true; readonly reply: CallReply<Type> }
  /** After an indefinite error the call may have taken effect. */
  | { readonly ok: false; readonly error: MesozooError };

/** Calls end in master/frameworks/calls/call-handler.ts. */
export interface SchedulerLink {
  /**
   * `answer` is called once, possibly before this returns. Without a subscription the call fails
   * with NOT_SUBSCRIBED. Calls arrive in order or not at all.
   */
  call<Type extends CallBody['type']>(
    call: CallBodyFor<Type>,
    answer?: (result: CallResult<Type>) => void,
  ): void;
  /**
   * Delivers the events of the current subscription in order and without gaps, starting with
   * SUBSCRIBED. The handler is never called from inside `call`.
   */
  onEvent(handler: (event: FrameworkEvent) => void): void;
}
