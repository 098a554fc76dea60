/** A log for tests that do not look at it. */
import type { Logger } from '../ports/actor.ts';

export const silentLog: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silentLog,
};
