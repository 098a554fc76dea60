/**
 * The agent's HTTP server: the executor API, Mesos' operator API and endpoints, task file
 * transfers, and the requests of tasks about their own jobs.
 */
import { FILES_PATH } from '#protocol/tasks/spec/task-files.ts';
import type { Probes } from '../../shared/http/probes.ts';
import { statusResponse } from '../../shared/http/responses.ts';
import type { Route } from '../../shared/http/routes.ts';
import { serveHttp } from '../../shared/http/server.ts';
import type { MetricFamily } from '../../shared/prometheus.ts';
import { AgentAuthenticator } from './authenticator.ts';
import { createAuthorizedView } from './authorized-view.ts';
import type { AgentDeps, ContextFactory } from './context/context.ts';
import { StreamSlots } from './context/stream-slots.ts';
import { endpointRoutes } from './endpoints/routes.ts';
import { executorRoute } from './executor.ts';
import { operatorRoute } from './operator/route.ts';
import { createRefusalAuditor } from './refusal-auditor.ts';
import { TaskRelay } from './task-relay.ts';

/** Returns undefined if HTTP is disabled. */
export function startHttpServer(
  deps: AgentDeps,
  metrics: () => Iterable<MetricFamily>,
  probes: Probes,
): { close(): void } | undefined {
  const { http, log, clock } = deps.ports;
  const started = { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() };
  const context = { ...deps, started, slots: new StreamSlots() };
  const { http: settings, hostname } = context.options;
  if (http === undefined || settings === undefined) return undefined;
  const logins = new AgentAuthenticator(deps);
  const getContext: ContextFactory = (request) =>
    createAuthorizedView(context, logins.getCaller(request));
  const relay = new TaskRelay(deps);
  const routes: Route[] = [
    executorRoute(context.attempts.hooks.custom, settings),
    taskFilesRoute(context),
    relay.route,
    operatorRoute(getContext),
    ...endpointRoutes(context, getContext),
  ];
  const server = serveHttp({
    kind: 'agent',
    http,
    settings,
    hostname,
    log,
    routes,
    logins,
    onRefused: createRefusalAuditor(deps),
    metrics,
    probes,
  });
  return {
    close() {
      server.close();
      logins.close();
      relay.close();
    },
  };
}

/** Needs no password, because each request carries a signed grant. */
function taskFilesRoute({ ports: { files } }: AgentDeps): Route {
  return {
    path: FILES_PATH,
    isGlobal: true,
    isExact: true,
    isOpen: true,
    handle: ({ method, body }, reply) => {
      if (files !== undefined && method === 'POST') files.answer(body, reply);
      else reply(statusResponse(404));
    },
  };
}
