/** How the calls of operators are refused with 400. */
import type { z } from 'zod';
import { MesozooError } from '../../../../../protocol/core/errors.ts';
import { problemOf } from '../../../../../protocol/core/problem.ts';

export function refuse(text: string): never {
  throw new MesozooError('BAD_REQUEST', text);
}

/** The text of a refusal inside `work` gets Mesos' words before it. */
export function prefixed<Result>(prefix: string, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    if (error instanceof MesozooError) refuse(`${prefix}: ${error.message}`);
    throw error;
  }
}

/** By a schema of the kernel. Throws BAD_REQUEST. */
export function checked<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
): z.output<Schema> {
  const result = schema.safeParse(input);
  if (!result.success) throw problemOf(result.error, input);
  return result.data;
}
