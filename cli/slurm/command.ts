/** The interface of a Slurm command, and the context that it runs with. */
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import type { CallName, CallReply, ExactRequest } from '#protocol/nats/calls.ts';
import type { Connection, RequestOptions } from '#runtime/nats/client-connection.ts';
import type { Platform } from '../core/context.ts';
import type { CommandConnectOptions } from '../core/run-command.ts';
import type { Options, Syntax } from './getopt.ts';

/** The Slurm release whose manual these commands follow. */
export const SLURM_VERSION = '22.05.8';
export const DEFAULT_PARTITION = 'default';
export const commandsDirectory = join(import.meta.dirname, 'bin');

/** Reasons in `Syntax.ignored` that several commands share. */
export const NO_DEBUG_OUTPUT = 'there are no debug messages';
export const NO_FEDERATION = 'there is one cluster, and no federation';
export const NO_HIDDEN_PARTITIONS = 'no partition is hidden';

export interface SlurmCommand extends Syntax {
  /** Resolves with the exit code; no value means 0. */
  run(
    call: SlurmContext,
    options: Options,
    operands: readonly string[],
  ): Promise<number> | Promise<void>;
}

export interface SlurmContext {
  readonly platform: Platform;
  /** The command's name and its arguments. */
  readonly commandLine: readonly string[];
  /** Environment variables that point commands inside a job at this command's cluster. */
  readonly clusterVariables: Readonly<Record<string, string>>;
  /**
   * Connects unless an earlier call has succeeded. The connection is closed when the
   * command ends.
   */
  connect(options?: CommandConnectOptions): Promise<Connection>;
  print(lines: readonly string[]): void;
  /** Writes a line to stderr, prefixed with the command's name. */
  report(text: string): void;
}

/** Printed as Slurm prints it, without the command's name, because tools match the whole line. */
export class JobLookupError extends Error {
  constructor(reason: string) {
    super(`slurm_load_jobs error: ${reason}`);
  }
}

/** Throws BAD_ARGUMENT. */
export function failUsage(reason: string): never {
  throw new MesozooError('BAD_ARGUMENT', reason);
}

/** Throws BAD_ARGUMENT if `--clusters` names only others, which would be mistaken for this one. */
export async function requireOwnCluster(call: SlurmContext, options: Options): Promise<void> {
  const names = options.last('clusters', 'cluster')?.value.split(',').filter(Boolean) ?? [];
  if (names.length === 0 || names.includes('all')) return;
  const { cluster } = await call.connect();
  if (!names.includes(cluster))
    failUsage(`No cluster '${names.join()}' known: this is ${cluster}; see mesozoo context`);
}

/** `Connection.call`, after connecting if necessary. */
export async function requestTask<Name extends CallName, Field extends PropertyKey = never>(
  call: SlurmContext,
  name: Name,
  request: ExactRequest<Name, Field>,
  options?: RequestOptions,
): Promise<CallReply<Name>> {
  return (await call.connect()).call<Name>(name, request, options);
}
