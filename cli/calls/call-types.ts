/** The client's methods for calls of functions, and their options. */

import type { Abortable } from '#actors/client/abort.ts';
import type { FunctionDefinition } from '#protocol/tasks/calls/function-definition.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** The fields of `mz.task.submit` that a call can have. The function's definition has defaults. */
export interface CallOptions
  extends Abortable,
    Pick<
      Partial<SubmitInput>,
      | 'name'
      | 'labels'
      | 'priority'
      | 'dependsOn'
      | 'dependsOnAny'
      | 'beginAtMs'
      | 'deadlineAtMs'
      | 'lease'
      | 'held'
      | 'requeue'
      | 'unreachableSeconds'
      | 'singleton'
      | 'throttle'
      | 'retry'
      | 'timeoutSeconds'
      | 'killGraceSeconds'
      | 'idempotencyKey'
    > {
  /** W3C trace context for the function and the call's events. Ignored if invalid. */
  readonly traceparent?: string | undefined;
  readonly tracestate?: string | undefined;
}

declare const OUTPUT: unique symbol;

/** A stored call. It is plain data, and can be passed wherever a task can. */
export interface Call<Output = unknown> {
  readonly taskId: string;
  readonly number: number;
  /** Exists only for the type checker. */
  readonly [OUTPUT]?: Output;
}

export interface ResultOptions extends Abortable {
  /** Default: no limit, also while no master answers. The call goes on after a timeout. */
  readonly timeoutSeconds?: number | undefined;
}

type CallArguments<Input> = undefined extends Input
  ? [input?: Input, options?: CallOptions]
  : [input: Input, options?: CallOptions];

export interface CallClient {
  /** Resolves once the call is stored. However often the request is repeated, it makes one call. */
  call<Input, Output, Parsed>(
    definition: FunctionDefinition<Input, Output, Parsed>,
    ...rest: CallArguments<NoInfer<Input>>
  ): Promise<Call<Output>>;
  /** `name@user` is a function of another user. */
  call<Output = unknown>(
    name: string,
    input?: unknown,
    options?: CallOptions,
  ): Promise<Call<Output>>;
  /** Resolves with what the function has returned. Rejects with a CallError, or with TIMEOUT. */
  result<Output = unknown>(
    call: Call<Output> | { readonly taskId: string } | string | number,
    options?: ResultOptions,
  ): Promise<Output>;
}

/** Runs requests with the client's patience. They are aborted when the client is closed. */
export type RequestScope = <Result>(
  run: (connection: Connection) => Promise<Result>,
  signal?: AbortSignal,
) => Promise<Result>;
