/** The fields that make the instances of a service workers, which run the calls of functions. */

import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { text } from '../../tasks/spec/process-text.ts';
import { DEFAULT_CONCURRENCY } from './worker-command.ts';

export const functionFields = {
  functions: z
    .array(text.min(1))
    .min(1)
    .max(limits.functionsPerWorker)
    .optional()
    .describe(
      'Instead of a command: TypeScript or JavaScript files in `source` or `cwd`, whose exported functions each instance serves',
    ),
  concurrency: z
    .int()
    .min(1)
    .max(limits.callsPerWorker)
    .optional()
    .describe(
      `With \`functions\`: how many calls an instance runs at once; default: ${DEFAULT_CONCURRENCY}`,
    ),
};

const OWN_NODE = "a worker runs on its agent's Node, without a container or bubblewrap isolation";
/** Why each of these fields cannot stand beside `functions`. */
const conflicts = {
  command: 'a worker runs its functions instead',
  argv: 'a worker runs its functions instead',
  image: OWN_NODE,
  sandbox: OWN_NODE,
  readinessCheck: 'a worker is ready once the cluster has accepted its functions',
  killSignal: 'a worker stops at SIGTERM',
};

type WorkerSpec = Partial<Record<keyof typeof conflicts | keyof typeof functionFields, unknown>>;

export function* findFunctionErrors(spec: WorkerSpec) {
  if (spec.functions === undefined) {
    if (spec.concurrency !== undefined)
      yield { path: ['concurrency'], message: 'only with functions' };
    return;
  }
  for (const [field, reason] of Object.entries(conflicts))
    if (spec[field as keyof WorkerSpec])
      yield { path: [field], message: `not with functions: ${reason}` };
}
