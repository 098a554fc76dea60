/** An agent's door for executors, for the tools of Mesos, and for those who fetch the files of tasks. */
import { FILES_PATH } from '../../../protocol/tasks/spec/task-files.ts';
import { statusAnswer } from '../../shared/http/answers.ts';
import type { Route } from '../../shared/http/routes.ts';
import { serveHttp } from '../../shared/http/server.ts';
import type { MetricFamily } from '../../shared/prometheus.ts';
import type { AgentDeps, ContextOf } from './contract.ts';
import { endpointRoutes } from './endpoints/routes.ts';
import { executorRoute } from './executor.ts';
import { AgentLogins } from './logins.ts';
import { operatorRoute } from './operator/route.ts';
import { seenBy } from './sight.ts';
import { StreamSlots } from './stream-slots.ts';

/** Undefined for an agent without HTTP. */
export function openHttpDoor(
  deps: AgentDeps,
  metrics: () => Iterable<MetricFamily>,
): { close(): void } | undefined {
  const { http, log, clock } = deps.ports;
  const started = { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() };
  const context = { ...deps, started, slots: new StreamSlots() };
  const { http: settings, hostname } = context.options;
  if (http === undefined || settings === undefined) return undefined;
  const logins = new AgentLogins(deps);
  const contextOf: ContextOf = (request) => seenBy(context, logins.callerOf(request));
  const routes: Route[] = [
    executorRoute(context.attempts.ties.custom, settings),
    taskFilesRoute(context),
    operatorRoute(contextOf),
    ...endpointRoutes(context, contextOf),
  ];
  const server = serveHttp({
    kind: 'agent',
    http,
    settings,
    hostname,
    log,
    routes,
    logins,
    metrics,
  });
  return {
    close() {
      server.close();
      logins.close();
    },
  };
}

/** What such a request carries is its proof. */
function taskFilesRoute({ ports: { files } }: AgentDeps): Route {
  return {
    path: FILES_PATH,
    isGlobal: true,
    isExact: true,
    isOpen: true,
    handle: ({ method, body }, reply) => {
      if (files !== undefined && method === 'POST') files.answer(body, reply);
      else reply(statusAnswer(404));
    },
  };
}
