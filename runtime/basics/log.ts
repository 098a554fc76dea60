/**
 * Implements the Logger port with pino: one JSON line per event, to a file or to stderr (which the
 * supervisor redirects to a file). Writes are synchronous, so that the last line before a crash or
 * kill -9 is not lost.
 */
import pino from 'pino';
import type { Logger } from '../../actors/ports/actor.ts';
import type { LogLevel } from '../../protocol/cluster/log-api.ts';

export interface LogOptions {
  readonly level: LogLevel;
  /** The file to append to. Defaults to stderr. */
  readonly file?: string;
  /** Added to every line, for example `{ actor: 'coord-1' }`. */
  readonly fields: Record<string, unknown>;
}

export interface ProcessLogger extends Logger {
  fatal(message: string, fields?: Record<string, unknown>): void;
  level(): LogLevel;
  /** Also applies to child loggers. */
  setLevel(level: LogLevel): void;
}

export function createLogger(options: LogOptions): ProcessLogger {
  const destination = pino.destination({
    dest: options.file ?? 2,
    append: true,
    mkdir: true,
    sync: true,
  });
  const logger = pino(
    {
      level: options.level,
      base: { pid: process.pid, ...options.fields },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      messageKey: 'message',
      errorKey: 'error',
      serializers: { error: serializeError },
    },
    destination,
  );
  return wrap(logger);
}

function wrap(logger: pino.Logger): ProcessLogger {
  return {
    debug: (message, fields) => logger.debug(fields ?? {}, message),
    info: (message, fields) => logger.info(fields ?? {}, message),
    warn: (message, fields) => logger.warn(fields ?? {}, message),
    error: (message, fields) => logger.error(fields ?? {}, message),
    fatal: (message, fields) => logger.fatal(fields ?? {}, message),
    level: () => logger.level as LogLevel,
    setLevel: (level) => {
      logger.level = level;
    },
    child: (fields) => wrap(logger.child(fields)),
  };
}

/** Serializes an Error with its code and causes. Returns other values unchanged. */
function serializeError(value: unknown): unknown {
  if (!(value instanceof Error)) return value;
  return {
    name: value.name,
    message: value.message,
    ...('code' in value && { code: value.code }),
    stack: value.stack,
    ...(value.cause !== undefined && { cause: serializeError(value.cause) }),
  };
}
