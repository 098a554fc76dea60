import { z } from 'zod';
import { limits } from '../../core/limits.ts';

/**
 * A string that is valid as a process argument or environment value. NUL is rejected at the API,
 * not at launch.
 */
export const text = z
  .string()
  .max(limits.taskRequestBytes)
  .refine((value) => !value.includes('\0'), 'a text without NUL');

/** An optional string that treats "" as unset, which is what Go frameworks send. */
export function unlessEmpty(schema: z.ZodString) {
  return z
    .string()
    .transform((value) => value || undefined)
    .pipe(schema.optional())
    .optional();
}
