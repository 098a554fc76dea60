/** The task of a service with `functions`. A version stores those fields as its command. */

import type { TaskRequest } from '../../tasks/task-request.ts';

/** The agent replaces this program by its own Node and runtime/worker/main.ts. */
export const WORKER_PROGRAM = 'mesozoo-worker';
/** A worker creates this file in its sandbox when the master has accepted its functions. */
export const WORKER_READY_FILE = '.mesozoo-ready';
export const DEFAULT_CONCURRENCY = 16;

/** An accepted worker stays so, and the check need not repeat after its first success. */
export const WORKER_READINESS = {
  command: `test -e "$MESOZOO_SANDBOX/${WORKER_READY_FILE}"`,
  delaySeconds: 0,
  startIntervalSeconds: 0.1,
  intervalSeconds: 86_400,
  timeoutSeconds: 20,
  consecutiveFailures: 1_000_000,
} satisfies TaskRequest['readinessCheck'];

export function toWorkerArgv(
  functions: readonly string[],
  concurrency = DEFAULT_CONCURRENCY,
): string[] {
  return [WORKER_PROGRAM, String(concurrency), ...functions];
}

export function isWorker({ argv }: { readonly argv?: readonly string[] | undefined }): boolean {
  return argv?.[0] === WORKER_PROGRAM;
}

/** Returns the fields to show in place of a worker's command. */
export function toWrittenWorker(request: Pick<TaskRequest, 'argv'>) {
  if (!isWorker(request)) return undefined;
  const [, concurrency, ...functions] = request.argv!;
  return { argv: undefined, functions, concurrency: Number(concurrency) };
}
