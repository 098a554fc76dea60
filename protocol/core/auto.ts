/** The default of a numeric field whose omission means more than any one number. */
import { z } from 'zod';

export const AUTO = 'auto';
export type OrAuto = number | typeof AUTO;

export function orAuto(number: z.ZodNumber) {
  const error = `expected a ${number.isInt ? 'whole ' : ''}number from ${number.minValue} to ${number.maxValue}, or "${AUTO}"`;
  return z.union([number, z.literal(AUTO)], { error }).default(AUTO);
}
