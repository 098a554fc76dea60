/** How often a task is attempted, and how long it waits between its attempts. */

import { z } from 'zod';
import { limits } from '../../core/limits.ts';

export const retryPolicy = z.strictObject({
  attempts: z.int().min(1).max(100).default(1),
  delaySeconds: z.number().min(0).max(limits.retryDelaySeconds).default(1),
  backoffFactor: z.number().min(1).max(100).optional(),
  maxDelaySeconds: z.number().min(0).max(limits.retryDelaySeconds).optional(),
  jitter: z.number().min(0).max(1).optional(),
  nonRetryableExitCodes: z.array(z.int().min(1).max(255)).max(255).optional(),
});
export type RetryPolicy = z.output<typeof retryPolicy>;

/** The default. A parsed request has this very object if its author has written no `retry`. */
export const NO_RETRY: RetryPolicy = Object.freeze({ attempts: 1, delaySeconds: 1 });
