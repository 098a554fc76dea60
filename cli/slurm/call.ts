/** What each of Slurm's commands is, and what it works with. */
import { join } from 'node:path';
import { MesozooError } from '../../protocol/core/errors.ts';
import type { TaskReplies } from '../../protocol/tasks/task-api.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import type { Surroundings } from '../core/context.ts';
import type { Options, Syntax } from './getopt.ts';

/** Whose manual these commands follow. */
export const SLURM_VERSION = '22.05.8';
export const DEFAULT_PARTITION = 'default';
export const commandsDirectory = join(import.meta.dirname, 'bin');

export interface SlurmCommand extends Syntax {
  /** Resolves with the exit code, where that may be another than 0. */
  run(call: Call, options: Options, operands: readonly string[]): Promise<number> | Promise<void>;
}

export interface Call {
  readonly surroundings: Surroundings;
  /** By which commands inside a job find the cluster that this one speaks to. */
  readonly clusterVariables: Readonly<Record<string, string>>;
  /** Always the same connection: made at the first call, and closed when the command ends. */
  connect(): Promise<Connection>;
  print(lines: readonly string[]): void;
  /** To stderr, behind the command's name. */
  note(text: string): void;
}

/** Throws BAD_ARGUMENT. */
export function refuse(why: string): never {
  throw new MesozooError('BAD_ARGUMENT', why);
}

/** `mz.task.<name>`; sent again after a loss, unless it would then be done twice. */
export async function askTask<Name extends keyof TaskReplies>(
  call: Call,
  name: Name,
  request: object,
): Promise<TaskReplies[Name]> {
  const { ask, subjects } = await call.connect();
  const repeatable = name !== 'signal' && name !== 'requeue';
  return ask(subjects.task(name), request, { repeatable });
}
