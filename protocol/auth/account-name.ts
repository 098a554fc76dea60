import { z } from 'zod';

/** The name of a Unix account. In a request it may be a uid: see `parseRequestedAccount`. */
export const accountName = z
  .string()
  .regex(/^[^:\p{C}]{1,256}$/u, 'expected an account name without ":" or control characters');
