/**
 * The health of an attempt, derived from successive health check results. After a restart the agent
 * resumes with the failure count that it last reported.
 */
import { assign, setup } from 'xstate';

export interface HealthContext {
  /** The remainder of the grace period. */
  readonly graceMs: number;
  readonly failuresMax: number;
  /** Consecutive failures. Undefined until a result has counted. */
  readonly failures: number | undefined;
}

export type HealthEvent =
  | { readonly type: 'PASSED' }
  | { readonly type: 'FAILED' }
  /** The attempt has ended, or is being killed for another reason. */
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
  // A visualizer passes no input.
  context: ({ input = { graceMs: 10_000, failuresMax: 3, failures: undefined } }) => input,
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
