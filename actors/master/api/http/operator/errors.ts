/** Helpers that reject an operator call with status 400. */
import { MesozooError } from '#protocol/core/errors.ts';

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
