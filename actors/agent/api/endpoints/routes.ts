/** The endpoints of before v1, which most tools poll. */
import type { HttpRequest } from '../../../ports/actor.ts';
import { jsonAnswer, textAnswer } from '../../../shared/http/answers.ts';
import { processRoutes } from '../../../shared/http/process.ts';
import type { Route } from '../../../shared/http/routes.ts';
import type { AgentContext, ContextOf, WholeAgent } from '../contract.ts';
import { flagsView, metricsView } from '../views/agent.ts';
import { containersView, type ShownContainer } from '../views/containers.ts';
import { fileRoutes } from './files.ts';
import { stateView } from './state.ts';

export function endpointRoutes(whole: WholeAgent, contextOf: ContextOf): Route[] {
  const route = (
    path: string,
    view: (context: AgentContext, request: HttpRequest) => unknown,
  ): Route => ({
    path,
    handle: (request, reply) => reply(jsonAnswer(request, view(contextOf(request), request))),
  });
  return [
    route('/state', stateView),
    route('/flags', (context) => ({ flags: flagsView(context) })),
    route('/containers', containers),
    route('/monitor/statistics', (context) => containersView(context, false).map(oldStatistics)),
    ...fileRoutes(contextOf),
    ...processRoutes(whole.ports.ownProcess, () => metricsView(whole)).map((each) =>
      each.path === '/logging/toggle' ? forOperators(each, contextOf) : each,
    ),
  ];
}

function forOperators(route: Route, contextOf: ContextOf): Route {
  return {
    ...route,
    handle: (request, reply) =>
      contextOf(request).caller.may('operate')
        ? route.handle(request, reply)
        : reply(textAnswer(403, 'Only operators change how much an agent logs')),
  };
}

function containers(context: AgentContext, { query }: HttpRequest) {
  const wanted = query.get('container_id');
  return containersView(context, query.get('show_nested') === 'true')
    .filter(({ container_id }) => wanted === undefined || container_id.value === wanted)
    .map((each) => ({
      container_id: each.container_id.value,
      ...oldStatistics(each),
      status: each.container_status,
    }));
}

function oldStatistics(container: ShownContainer) {
  return {
    executor_id: container.executor_id?.value,
    executor_name: container.executor_name,
    framework_id: container.framework_id?.value,
    source: container.source,
    statistics: container.resource_statistics,
  };
}
