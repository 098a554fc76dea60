/**
 * Implements the Logger port with pino: one JSON line per event, to a file or to stderr.
 * log-writer.ts queues and writes the lines.
 */
import pino from 'pino';
import type { LogFields, Logger } from '#actors/ports/actor.ts';
import type { LogLevel, LogLosses } from '#protocol/cluster/log-api.ts';
import { LogWriter } from './log-writer.ts';

export interface LogOptions {
  readonly level: LogLevel;
  /** The file to append to and rotate. Defaults to stderr. */
  readonly file?: string;
  /** Added to every line, for example `{ actor: 'coord-1' }`. */
  readonly fields: Record<string, unknown>;
}

export interface ProcessLogger extends Logger {
  fatal(message: string, fields?: LogFields): void;
  level(): LogLevel;
  /** Also applies to child loggers. */
  setLevel(level: LogLevel): void;
  getLosses(): LogLosses;
}

type Fields = Record<string, unknown>;

/** The keys that pino writes itself. */
const RESERVED_KEYS = new Set(['level', 'time', 'message']);

export function createLogger(options: LogOptions): ProcessLogger {
  const base = mergeFields({ pid: process.pid }, options.fields);
  const writer = new LogWriter(
    options.file,
    (gap) =>
      `${JSON.stringify({ level: 'warn', time: new Date(), ...base, ...gap, message: 'log lines dropped' })}\n`,
  );
  const logger = pino(
    {
      level: options.level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      messageKey: 'message',
      errorKey: 'error',
      serializers: { error: serializeError },
    },
    writer,
  );
  // Not pino's child loggers, which repeat a key that their parent or the caller also has.
  const bind = (bound: Fields): ProcessLogger => {
    const logAt = (level: pino.Level) => (message: string, fields?: Fields) => {
      if (logger.isLevelEnabled(level)) logger[level](mergeFields(bound, fields), message);
    };
    return {
      debug: logAt('debug'),
      info: logAt('info'),
      warn: logAt('warn'),
      error: logAt('error'),
      fatal: logAt('fatal'),
      level: () => logger.level as LogLevel,
      setLevel: (level) => {
        logger.level = level;
      },
      getLosses: () => writer.getLosses(),
      child: (fields) => bind(mergeFields(bound, fields)),
    };
  };
  return bind(base);
}

/** Prefixes an underscore to each added key that is reserved or already has another value. */
function mergeFields(bound: Fields, added: Fields = {}): Fields {
  const merged = { ...bound };
  for (let [key, value] of Object.entries(added)) {
    while (RESERVED_KEYS.has(key) || (key in merged && merged[key] !== value)) key = `_${key}`;
    merged[key] = value;
  }
  return merged;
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
