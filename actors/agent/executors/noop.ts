/** Finishes every attempt immediately without a process, for benchmarks of the scheduler. */
import type { InstantExecutor } from './contract.ts';

export const noopExecutor: InstantExecutor = {
  instant: true,
  run: () => ({ kind: 'exited', exitCode: 0 }),
};
