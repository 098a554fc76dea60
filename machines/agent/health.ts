/**
 * The health of an attempt that has a health check, as its agent judges it from one result after the other. After a
 * restart the agent goes on with the failures that it had told.
 */
import { assign, setup } from 'xstate';

export interface HealthContext {
  /** What is left of the grace period. */
  readonly graceMs: number;
  readonly failuresMax: number;
  /** In a row; undefined until a check has counted. */
  readonly failures: number | undefined;
}

export type HealthEvent =
  | { readonly type: 'PASSED' }
  | { readonly type: 'FAILED' }
  /** The attempt is over, or being ended for another reason. */
  | { readonly type: 'STOPPED' };

const failed = [
  { guard: 'isLastFailure', target: 'failed', actions: 'countFailure' },
  { target: 'unhealthy', actions: 'countFailure' },
] as const;

export const healthMachine = setup({
  types: { context: {} as HealthContext, events: {} as HealthEvent, input: {} as HealthContext },
  actions: {
    countFailure: assign({ failures: ({ context }) => (context.failures ?? 0) + 1 }),
    forgetFailures: assign({ failures: 0 }),
  },
  guards: { isLastFailure: ({ context }) => (context.failures ?? 0) + 1 >= context.failuresMax },
  delays: { gracePeriod: ({ context }) => context.graceMs },
}).createMachine({
  id: 'health',
  context: ({ input }) => input,
  initial: 'starting',
  states: {
    starting: {
      after: { gracePeriod: 'unknown' },
      on: { PASSED: 'healthy', FAILED: {}, STOPPED: 'stopped' },
    },
    unknown: { on: { PASSED: 'healthy', FAILED: failed, STOPPED: 'stopped' } },
    healthy: { entry: 'forgetFailures', on: { PASSED: {}, FAILED: failed, STOPPED: 'stopped' } },
    unhealthy: { on: { PASSED: 'healthy', FAILED: failed, STOPPED: 'stopped' } },
    /** The attempt is killed. */
    failed: { type: 'final' },
    stopped: { type: 'final' },
  },
});
