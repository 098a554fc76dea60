/**
 * The lifecycle of a deployment, which brings a service to one version and count. The state decides
 * which version new instances get. The leading master runs this statechart, and the tree stores it.
 */
import { setup } from 'xstate';

export interface DeploymentContext {
  /** `autoRollback` is set, and there is another good version to return to. */
  readonly mayRollBack: boolean;
}

export const deploymentMachine = setup({
  types: {
    context: {} as DeploymentContext,
    input: {} as DeploymentContext,
    events: {} as
      | { type: 'DEPENDENCIES_DEPLOYED' }
      | { type: 'PREPARED' }
      | { type: 'CANARIES_SKIPPED' }
      | { type: 'CANARIES_AVAILABLE' }
      | { type: 'CANARY_UNAVAILABLE' }
      | { type: 'PROMOTED' }
      | { type: 'CONVERGED' }
      | { type: 'FAILED' }
      | { type: 'SUPERSEDED' }
      | { type: 'CANCELLED' },
  },
  guards: { mayRollBack: ({ context }) => context.mayRollBack },
}).createMachine({
  id: 'deployment',
  // A visualizer passes no input.
  context: ({ input = { mayRollBack: true } }) => input,
  initial: 'active',
  states: {
    active: {
      initial: 'waiting',
      on: {
        FAILED: [{ guard: 'mayRollBack', target: 'rollingBack' }, { target: 'failed' }],
        SUPERSEDED: 'superseded',
        CANCELLED: 'cancelled',
      },
      states: {
        /** The deployments of its dependencies from the same file go first. */
        waiting: { on: { DEPENDENCIES_DEPLOYED: 'preparing' } },
        /** `beforeDeploy` runs, while the last good version keeps serving. */
        preparing: { on: { PREPARED: 'canary' } },
        /** The canaries start beside the instances of the last good version. */
        canary: { on: { CANARIES_SKIPPED: 'rolling', CANARIES_AVAILABLE: 'awaitingPromotion' } },
        /** The progress deadline does not apply here. */
        awaitingPromotion: { on: { PROMOTED: 'rolling', CANARY_UNAVAILABLE: 'canary' } },
        rolling: { on: { CONVERGED: '#deployment.succeeded' } },
      },
    },
    /** The last good version replaces the failed one, within the same bounds as an update. */
    rollingBack: {
      on: {
        CONVERGED: 'rolledBack',
        FAILED: 'failed',
        SUPERSEDED: 'superseded',
        CANCELLED: 'cancelled',
      },
    },
    succeeded: { type: 'final' },
    rolledBack: { type: 'final' },
    failed: { type: 'final' },
    superseded: { type: 'final' },
    cancelled: { type: 'final' },
  },
});
