/** Mesos' pre-v1 endpoints, which most tools poll. */
import type { HttpRequest } from '#actors/ports/actor.ts';
import { processRoutes } from '#actors/shared/http/process-routes.ts';
import { jsonResponse, textResponse } from '#actors/shared/http/responses.ts';
import type { Route } from '#actors/shared/http/routes.ts';
import type { AgentContext, ContextFactory, ServerContext } from '../context/context.ts';
import { flagsView, metricsView } from '../views/agent.ts';
import { type ContainerView, containersView } from '../views/containers.ts';
import { fileRoutes } from './files.ts';
import { stateView } from './state.ts';

export function endpointRoutes(server: ServerContext, getContext: ContextFactory): Route[] {
  const route = (
    path: string,
    view: (context: AgentContext, request: HttpRequest) => unknown,
  ): Route => ({
    path,
    handle: (request, reply) => reply(jsonResponse(request, view(getContext(request), request))),
  });
  return [
    route('/state', stateView),
    route('/flags', (context) => ({ flags: flagsView(context) })),
    route('/containers', containers),
    route('/monitor/statistics', (context) =>
      containersView(context, false).map(toStatisticsEntry),
    ),
    ...fileRoutes(getContext),
    ...processRoutes(server.ports.ownProcess, () => metricsView(server)).map((each) =>
      each.path === '/logging/toggle' ? forOperators(each, getContext) : each,
    ),
  ];
}

function forOperators(route: Route, getContext: ContextFactory): Route {
  return {
    ...route,
    handle: (request, reply) =>
      getContext(request).caller.may('operate')
        ? route.handle(request, reply)
        : reply(textResponse(403, 'Only operators may change the log level of an agent')),
  };
}

function containers(context: AgentContext, { query }: HttpRequest) {
  const containerId = query.get('container_id');
  return containersView(context, query.get('show_nested') === 'true')
    .filter(({ container_id }) => containerId === undefined || container_id.value === containerId)
    .map((each) => ({
      container_id: each.container_id.value,
      ...toStatisticsEntry(each),
      status: each.container_status,
    }));
}

/** One entry of `/monitor/statistics`. */
function toStatisticsEntry(container: ContainerView) {
  return {
    executor_id: container.executor_id?.value,
    executor_name: container.executor_name,
    framework_id: container.framework_id?.value,
    source: container.source,
    statistics: container.resource_statistics,
  };
}
