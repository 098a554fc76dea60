/**
 * Reads or changes the log level of running processes (public API): `mz.log.level`. Every matching
 * process replies.
 */
import { z } from 'zod';

export const logLevels = ['debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

export const logLevelRequest = z.strictObject({
  process: z
    .string()
    .min(1)
    .max(256)
    .optional()
    .describe('A process name (`agent-1`) or kind (`coord`, `master`, `agent`); default: all'),
  onlyFailing: z
    .boolean()
    .optional()
    .describe('Address only processes that cannot write their log'),
  level: z
    .enum([...logLevels, 'reset'])
    .optional()
    .describe('Omit to only read the level; `reset` restores the startup level'),
  durationSeconds: z
    .number()
    .gt(0)
    .max(86_400)
    .default(600)
    .describe('The level is reset after this time'),
});
export type LogLevelRequest = z.output<typeof logLevelRequest>;

export interface LogLosses {
  /** The lines that could not be written since the process started. */
  readonly droppedLines: number;
  /** For example `ENOSPC`, or `STALLED` if the queue is full. Absent while the log can be written. */
  readonly writeError?: string;
}

export interface LogLevelReply extends LogLosses {
  readonly process: string;
  readonly level: LogLevel;
  /** The startup level, which is restored after `secondsLeft`. */
  readonly usualLevel: LogLevel;
  readonly secondsLeft?: number;
  /** The process's clock, which stamps its log lines. */
  readonly wallMs: number;
}
