/** The three statecharts of machines/services/, with shared snapshots. */
import type { AnyStateMachine, ContextFrom, EventFromLogic } from 'xstate';
import { SharedChart } from '#actors/core/shared-chart.ts';
import { deploymentMachine } from '#machines/services/deployment.ts';
import { instanceMachine } from '#machines/services/instance.ts';
import { serviceMachine } from '#machines/services/service.ts';
import type {
  DeploymentState,
  InstanceState,
  ServiceState,
} from '#protocol/services/service-views.ts';

/** These charts have no effects: the reconciler acts on their states, so a new leader just continues. */
type StateOnlyChart<State extends string, Machine extends AnyStateMachine> = SharedChart<
  State,
  ContextFrom<Machine>,
  undefined,
  EventFromLogic<Machine>['type'],
  never
>;

export const serviceChart: StateOnlyChart<ServiceState, typeof serviceMachine> = new SharedChart(
  serviceMachine,
  [],
  () => undefined,
);
export const deploymentChart: StateOnlyChart<DeploymentState, typeof deploymentMachine> =
  new SharedChart(deploymentMachine, [], () => undefined);
export const instanceChart: StateOnlyChart<InstanceState, typeof instanceMachine> = new SharedChart(
  instanceMachine,
  [],
  () => undefined,
);

export type ServiceEvent = EventFromLogic<typeof serviceMachine>['type'];
export type DeploymentEvent = EventFromLogic<typeof deploymentMachine>['type'];
export type InstanceEvent = EventFromLogic<typeof instanceMachine>['type'];
