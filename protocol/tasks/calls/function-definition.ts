/**
 * What a module exports to define a function. A project may have its own copy of the library, so a
 * worker recognizes definitions and errors by registered symbols, and not by their classes.
 */

import type { z } from 'zod';
import type { functionDeclaration } from './function-declaration.ts';

const DEFINITION = Symbol.for('mesozoo.function');
const RETRY = Symbol.for('mesozoo.retry');

/** The part of https://standardschema.dev that we use. zod, Valibot and ArkType implement it. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly validate: (value: unknown) => Validation<Output> | PromiseLike<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type Validation<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly ValidationIssue[] };

export interface ValidationIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface CallContext {
  /** Aborts at a kill, and with a TimeoutError at the time limit. */
  readonly signal: AbortSignal;
  /** Replaces the call's progress: JSON of at most 1 KiB. */
  readonly progress: (value: unknown) => void;
  /** The same in every attempt, so it can be the idempotency key of an effect. */
  readonly taskId: string;
  readonly number: number;
  /** From 1. An interruption does not count. */
  readonly attempt: number;
  /** The user who has submitted the call. */
  readonly caller: string;
  /** The caller's W3C trace context. */
  readonly traceparent: string | undefined;
  readonly tracestate: string | undefined;
}

/** `Input` is what a caller passes, and `Parsed` is what the schema makes of it. */
export interface FunctionSettings<Input, Output, Parsed>
  extends Readonly<z.input<typeof functionDeclaration>> {
  /** A call whose input it rejects fails without a retry. */
  readonly input?: StandardSchema<Input, Parsed> | undefined;
  run(input: Parsed, context: CallContext): Output | PromiseLike<Output>;
}

export interface FunctionDefinition<Input = unknown, Output = unknown, Parsed = Input>
  extends FunctionSettings<Input, Output, Parsed> {
  readonly [DEFINITION]: true;
}

/** Export the result from a file in a service's `functions`, and pass it to `client.call`. */
export function defineFunction<Input, Parsed, Output>(
  settings: FunctionSettings<Input, Output, Parsed> & {
    readonly input: StandardSchema<Input, Parsed>;
  },
): FunctionDefinition<Input, Output, Parsed>;
export function defineFunction<Input = unknown, Output = unknown>(
  settings: FunctionSettings<Input, Output, Input>,
): FunctionDefinition<Input, Output>;
export function defineFunction(
  settings: FunctionSettings<unknown, unknown, unknown>,
): FunctionDefinition {
  return { ...settings, [DEFINITION]: true };
}

export function isFunctionDefinition(value: unknown): value is FunctionDefinition {
  return typeof value === 'object' && value !== null && DEFINITION in value;
}

/** A function throws this to fail its call although attempts are left. */
export class NonRetryableError extends Error {
  override name = 'NonRetryableError';

  constructor(message?: string, options?: ErrorOptions) {
    super(message, options);
    Object.defineProperty(this, RETRY, { value: false });
  }
}

/** A function throws this to name the delay before the next attempt, if the call has one left. */
export class RetryAfterError extends Error {
  override name = 'RetryAfterError';

  constructor(message: string, options: { readonly seconds: number } & ErrorOptions) {
    super(message, options);
    Object.defineProperty(this, RETRY, { value: options.seconds });
  }
}

/** Returns false if the error refuses a retry, or else the seconds that it names, if they are valid. */
export function readRetryRequest(error: unknown): false | number | undefined {
  const request = (error as { [RETRY]?: unknown } | null | undefined)?.[RETRY];
  if (typeof request === 'number') return request >= 0 ? request : undefined;
  return request === false ? false : undefined;
}
