/** Exit codes of the command line, and the error messages that go with them. */
import { CommanderError, InvalidArgumentError } from 'commander';
import { AbortedError, IndefiniteError, MesozooError } from '#protocol/core/errors.ts';
import { NoConnectionError } from '#runtime/nats/client-connection.ts';
import { InterruptError } from './context.ts';

export const exitCodes = { ok: 0, failed: 1, usage: 2, noConnection: 3, degraded: 4 } as const;

export const exitCodesHelp = `
Exit codes:
  0      success
  1      the request failed
  2      invalid usage
  3      no connection to a cluster
  4      status: the cluster serves, but is degraded
  128+N  ended by signal N
  submit exits with its task's exit code (128+N if signal N ended the task)`;

/** Linux numbers of the signals that commonly end a task. */
const signalNumbers: Readonly<Record<string, number>> = {
  SIGHUP: 1,
  SIGINT: 2,
  SIGQUIT: 3,
  SIGILL: 4,
  SIGTRAP: 5,
  SIGABRT: 6,
  SIGBUS: 7,
  SIGFPE: 8,
  SIGKILL: 9,
  SIGUSR1: 10,
  SIGSEGV: 11,
  SIGUSR2: 12,
  SIGPIPE: 13,
  SIGALRM: 14,
  SIGTERM: 15,
  SIGXCPU: 24,
  SIGXFSZ: 25,
};

export function signalToExitCode(signal: string): number {
  return 128 + (signalNumbers[signal] ?? 0);
}

export function errorToExitCode(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? exitCodes.ok : exitCodes.usage;
  if (error instanceof AbortedError) return errorToExitCode(error.cause);
  if (error instanceof InterruptError) return signalToExitCode(error.signal);
  if (error instanceof NoConnectionError) return exitCodes.noConnection;
  if (error instanceof MesozooError && error.code === 'BAD_ARGUMENT') return exitCodes.usage;
  return exitCodes.failed;
}

/** Returns the message for the user; undefined if commander has already printed one. */
export function formatError(error: unknown): string | undefined {
  // Commander prints an InvalidArgumentError only from an option's parser, and then throws its own.
  if (error instanceof CommanderError && !(error instanceof InvalidArgumentError)) return undefined;
  if (error instanceof MesozooError) {
    const notes = [describeOutcome(error), hints[error.code]].filter((note) => note !== undefined);
    return notes.length === 0 ? error.message : `${error.message} (${notes.join('; ')})`;
  }
  return error instanceof Error ? error.message : String(error);
}

function describeOutcome(error: MesozooError): string | undefined {
  const { code, idempotencyKey } = error;
  const isUnknown =
    error instanceof IndefiniteError || code === 'TIMEOUT' || code === 'CONNECTION_LOST';
  const key = idempotencyKey === undefined ? '' : `, with the idempotency key ${idempotencyKey}`;
  return isUnknown ? `the request may have been carried out${key}` : undefined;
}

const hints: Partial<Record<string, string>> = {
  UNAVAILABLE: 'run mesozoo status to see which components respond',
  NO_SCHEDULE: 'mesozoo cron ls lists the schedules',
  NO_SERVICE: 'mesozoo service ls lists the services',
  NO_VOLUME: 'mesozoo volume ls lists the volumes, mesozoo volume create adds one',
  NO_TASK: 'mesozoo ps --all lists the tasks',
};
