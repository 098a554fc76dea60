/** A Logger for clients, whose callers report errors themselves. It does not load pino. */
import type { Logger } from '#actors/ports/actor.ts';

const ignore = () => undefined;

export const silentLog: Logger = {
  debug: ignore,
  info: ignore,
  warn: ignore,
  error: ignore,
  child: () => silentLog,
};
