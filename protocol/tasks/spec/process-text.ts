import { z } from 'zod';
import { limits } from '../../core/limits.ts';

/** What no argument and no environment of a process can hold is refused at the border, not at the launch. */
export const text = z
  .string()
  .max(limits.taskRequestBytes)
  .refine((value) => !value.includes('\0'), 'a text without NUL');

/** An optional text. Frameworks in Go send "" for one that is not set. */
export function unlessEmpty(form: z.ZodString) {
  return z
    .string()
    .transform((said) => said || undefined)
    .pipe(form.optional())
    .optional();
}
