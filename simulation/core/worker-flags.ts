/**
 * Node's options for a process that runs simulations. Without them it aborts now and then
 * (docs/findings/v8-aborts-after-gc-in-fast-api-call.sh).
 */
export const WORKER_FLAGS = ['--no-turbo-fast-api-calls'];
