/** Helpers that reject an operator call with status 400. */
import type { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { toValidationError } from '#protocol/core/validation.ts';

export function reject(text: string): never {
  throw new MesozooError('BAD_REQUEST', text);
}

/** Runs `work`, and prepends Mesos' `prefix` to the message of an error that it throws. */
export function withErrorPrefix<Result>(prefix: string, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    if (error instanceof MesozooError) reject(`${prefix}: ${error.message}`);
    throw error;
  }
}

/** Parses the input with one of our own schemas. Throws BAD_REQUEST. */
export function parseOrReject<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
): z.output<Schema> {
  const result = schema.safeParse(input);
  if (!result.success) throw toValidationError(result.error, input);
  return result.data;
}
