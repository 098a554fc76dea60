import { z } from 'zod';

/** The name or number of a Unix account. */
export const accountName = z
  .string()
  .regex(/^[^:\p{C}]{1,256}$/u, 'expected an account name without ":" or control characters');
