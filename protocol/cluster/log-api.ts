/** How much running processes log (public): `mz.log.level`. Each process that is meant answers. */
import { z } from 'zod';

export const logLevels = ['debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

export const logLevelRequest = z.strictObject({
  process: z
    .string()
    .min(1)
    .max(256)
    .optional()
    .describe('A name, `agent-1`, or a kind: `coord`, `master`, `agent`; without it all'),
  level: z
    .enum([...logLevels, 'reset'])
    .optional()
    .describe('Without it nothing changes; `reset` is the level that it was started with'),
  durationSeconds: z.number().gt(0).max(86_400).default(600).describe('Then it is reset'),
});
export type LogLevelRequest = z.output<typeof logLevelRequest>;

export interface LogLevelReply {
  readonly process: string;
  readonly level: LogLevel;
  /** That it was started with, and returns to after `secondsLeft`. */
  readonly usualLevel: LogLevel;
  readonly secondsLeft?: number;
}
