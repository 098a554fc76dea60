/**
 * Exit codes of the server processes, following sysexits.h. The supervisor uses them to decide
 * whether to restart a process.
 */
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';

export const EXIT_INTERNAL = 70;
/** Also the supervisor's exit code, after which systemd does not restart it. */
export const EXIT_UNSUPPORTED_FORMAT = 65;
export const EXIT_DUPLICATE_IDENTITY = 73;

const exitCodes: Partial<Record<ErrorCode, number>> = {
  BAD_ARGUMENT: 64,
  UNAVAILABLE: 69,
  PORT_TAKEN: 69,
  MISSING_PROGRAM: 69,
  DISK_FULL: 74,
  DISK_FAILED: 74,
  LOG_DAMAGED: 74,
  STATE_DIVERGED: 74,
  DUPLICATE_IDENTITY: EXIT_DUPLICATE_IDENTITY,
  AUTH_FAILED: 77,
  WRONG_DATA_DIRECTORY: 78,
  UNSUPPORTED_FORMAT: EXIT_UNSUPPORTED_FORMAT,
};

/** Failures that a restart cannot fix. */
export const fatalExitCodes: ReadonlySet<number> = new Set([
  64,
  EXIT_UNSUPPORTED_FORMAT,
  EXIT_DUPLICATE_IDENTITY,
  77,
  78,
]);

export function toExitCode(error: unknown): number {
  return error instanceof MesozooError ? (exitCodes[error.code] ?? EXIT_INTERNAL) : EXIT_INTERNAL;
}
