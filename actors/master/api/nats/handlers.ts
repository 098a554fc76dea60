/** Maps every endpoint of protocol/nats/endpoints.ts to its handler. */

import type { BundledFramework } from '#actors/client/system/bundled-framework.ts';
import type { EndpointHandlers } from '#actors/shared/scheduler/handlers.ts';
import type { ClusterState, Metrics } from '#protocol/cluster/cluster-api.ts';
import { isFeatureEnabled } from '#protocol/core/cluster-version.ts';
import type { Kernel } from '../../kernel/kernel.ts';
import { listTaskStats } from '../../relay/stats.ts';
import type { SupervisorRelay } from '../../relay/supervisors.ts';
import { createSourceHandlers } from '../../sources/handlers.ts';
import { AgentRowCache } from '../overview/agent-rows.ts';
import { listFrameworks } from '../overview/framework-rows.ts';
import { buildOverview } from '../overview/overview.ts';
import { createFrameworkCallHandler } from './framework-handler.ts';
import {
  createAgentHandlers,
  createRoleHandlers,
  createUserHandlers,
  createVolumeHandlers,
  listShares,
} from './operator-handlers.ts';

export interface HandlerDeps {
  readonly kernel: Kernel;
  readonly leadership: {
    readonly leader: ClusterState['leader'];
    clusterState(): Omit<ClusterState, 'coords'>;
    metrics(): Metrics;
  };
  /** The bundled task framework. */
  readonly tasks: BundledFramework;
  readonly supervisors: SupervisorRelay;
}

export function createHandlers(deps: HandlerDeps): EndpointHandlers {
  const { kernel, leadership, tasks, supervisors } = deps;
  const agentRows = new AgentRowCache(kernel);
  return {
    // `task.submit` and the other task endpoints: actors/framework/tasks/api/handlers.ts.
    ...tasks.handlers,
    ...kernel.alerts.handlers,
    ...createRoleHandlers(kernel.operators),
    ...createAgentHandlers(kernel.agentController),
    ...createVolumeHandlers(kernel, tasks),
    ...createUserHandlers(kernel.users, kernel.audit),
    ...createSourceHandlers({
      sources: kernel.sources,
      isEnabled: () => isFeatureEnabled('sources', kernel.clusterVersion.current),
      maySubmit: (user) => kernel.users.maySubmitSomewhere(user),
    }),
    'framework.call': createFrameworkCallHandler(kernel),
    'task.stats': (request) =>
      listTaskStats(kernel, request, request.taskId && tasks.resolveTaskId(request.taskId)),
    'metrics.get': () => leadership.metrics(),
    'role.shares': (request) => listShares(kernel.allocator, request),
    'cluster.overview': () => buildOverview(kernel, agentRows, tasks),
    'cluster.search': (request) => agentRows.search(request),
    'cluster.frameworks': (request) => listFrameworks(kernel, request),
    'cluster.state': {
      handle: (_, { respond }) =>
        kernel.coords.query((coords) => respond({ ...leadership.clusterState(), coords })),
    },
    'cluster.quorum': {
      handle: (_, { respond }) =>
        kernel.coords.query((coords) => respond({ leader: leadership.leader, coords })),
    },
    'host.invite': supervisors.createHandler('invite'),
    'host.list': supervisors.createListHandler(),
    'host.leave': supervisors.createHandler('leave'),
    'host.trust': supervisors.createHandler('trust'),
    'host.rotate': supervisors.createHandler('rotate'),
  };
}
