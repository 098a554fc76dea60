/**
 * What a worker tells the cluster about a function. A caller on plain NATS has only the name, so the
 * master applies these defaults, and they must be data.
 */

import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { retryPolicy } from '../spec/retry.ts';
import {
  hasThrottleLimit,
  NO_THROTTLE_LIMIT,
  THROTTLE_KEY_CHARACTERS_MAX,
  throttleLimits,
} from '../spec/throttle.ts';

const NAME = '[A-Za-z0-9][A-Za-z0-9._-]{0,62}';
const NAME_EXPECTED = 'the name of a function: letters, digits, ".", "_" and "-", at most 63';

export const functionName = z.string().regex(new RegExp(`^${NAME}$`), NAME_EXPECTED);
/** `resize` is the caller's own function, and `resize@anna` belongs to anna. */
export const functionReference = z
  .string()
  .regex(new RegExp(`^${NAME}(@[^\\s\\p{Cc}]{1,256})?$`, 'u'), NAME_EXPECTED);

export const functionDeclaration = z.strictObject({
  name: functionName,
  retry: retryPolicy.omit({ nonRetryableExitCodes: true }).optional(),
  timeoutSeconds: z.number().gt(0).max(31_536_000).optional(),
  /**
   * The key of a call is `key`, or the function's name. `by` is a path into the input, such as
   * `customer.id`, whose value is appended to the key.
   */
  throttle: z
    .strictObject({
      key: z.string().min(1).max(THROTTLE_KEY_CHARACTERS_MAX).optional(),
      by: z.string().min(1).max(128).optional(),
      ...throttleLimits,
    })
    .refine(hasThrottleLimit, NO_THROTTLE_LIMIT)
    .optional(),
  /** How long an ended call and its idempotency key are kept. */
  retentionSeconds: z
    .number()
    .min(limits.callRetentionSecondsMin)
    .max(limits.callRetentionSeconds)
    .optional(),
  /** Set for a workflow, whose calls are runs (protocol/workflows/transitions.ts). */
  workflow: z
    .strictObject({
      /** The machine's configuration as JSON, by which the web UI draws it. */
      definition: z.string(),
      /** Its states, steps and timers. */
      points: z.array(z.string()),
      migrate: z.record(z.string(), z.string()).optional(),
    })
    .optional(),
  /** The users who may call it, besides its owner and the operators. */
  callers: z.union([z.literal('all'), z.array(z.string().min(1).max(256)).max(100)]).optional(),
});
export type FunctionDeclaration = z.output<typeof functionDeclaration>;

export const workerDeclaration = z.strictObject({
  /** How many calls the worker runs at once. */
  concurrency: z.int().min(1).max(limits.callsPerWorker),
  functions: z.array(functionDeclaration).min(1).max(limits.functionsPerWorker),
});
export type WorkerDeclaration = z.output<typeof workerDeclaration>;
