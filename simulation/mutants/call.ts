/** Lets a test show that it can fail: runs one of its functions against a mutant. */

import { fork } from 'node:child_process';
import { WORKER_FLAGS } from '../core/worker-flags.ts';
import { getMutant } from './catalog.ts';
import { type Mutant, MutantError } from './core/mutant.ts';

export interface Call {
  readonly mutant: Mutant;
  readonly moduleUrl: string;
  readonly exportName: string;
  readonly parameters: readonly unknown[];
}

export type CallReply = { readonly value: unknown } | { readonly error: unknown };

/**
 * Calls `exported`, which `module` exports under the same name, in a child process that has the
 * mutant. The parameters, and the result or exception, are copied as by `structuredClone`.
 */
export function callWithMutant<Parameters extends unknown[], Result>(
  name: string,
  module: URL,
  exported: (...parameters: Parameters) => Result,
  ...parameters: Parameters
): Promise<Result> {
  const mutant = getMutant(name);
  const call: Call = { mutant, moduleUrl: module.href, exportName: exported.name, parameters };
  const child = fork(new URL('./call-worker.ts', import.meta.url), {
    execArgv: WORKER_FLAGS,
    serialization: 'advanced',
  });
  return new Promise((resolve, reject) => {
    child.on('message', (reply: CallReply) => {
      if ('error' in reply) reject(reply.error);
      else resolve(reply.value as Result);
      child.disconnect();
    });
    child.on('error', reject);
    child.on('exit', (code, signal) =>
      reject(new MutantError(name, `its process exited with ${signal ?? code}; see its output`)),
    );
    child.send(call);
  });
}
