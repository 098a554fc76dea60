/** Limits on the tasks of one owner that share a key. */

import { z } from 'zod';

export const THROTTLE_KEY_CHARACTERS_MAX = 256;

export const throttleLimits = {
  atOnce: z.int().min(1).max(1_000_000).optional(),
  perSecond: z
    .number()
    .min(1e-6)
    .max(1_000_000)
    .refine((rate) => rate < 1 || Number.isInteger(rate), 'a whole number, or one below 1')
    .optional(),
};

export const NO_THROTTLE_LIMIT = 'give atOnce, perSecond or both';

export function hasThrottleLimit({ atOnce, perSecond }: Omit<Throttle, 'key'>): boolean {
  return (atOnce ?? perSecond) !== undefined;
}

export interface Throttle {
  readonly key: string;
  readonly atOnce?: number | undefined;
  readonly perSecond?: number | undefined;
}

export const throttle = z
  .strictObject({ key: z.string().min(1).max(THROTTLE_KEY_CHARACTERS_MAX), ...throttleLimits })
  .refine(hasThrottleLimit, NO_THROTTLE_LIMIT);
