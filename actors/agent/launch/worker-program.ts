/** A worker runs a program of mesozoo itself, whose path differs from host to host. */

import { WORKER_PROGRAM } from '#protocol/services/spec/worker-command.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { AgentOptions } from '../model/options.ts';

/** This grants nothing: the program runs under the task's account, like any other. */
export function withWorkerProgram(spec: LaunchSpec, { workerArgv }: AgentOptions): LaunchSpec {
  if (spec.argv[0] !== WORKER_PROGRAM || workerArgv === undefined) return spec;
  return { ...spec, argv: [...workerArgv, String(spec.graceMs ?? 0), ...spec.argv.slice(1)] };
}
