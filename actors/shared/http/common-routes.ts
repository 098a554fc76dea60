/** The routes that every master and agent serves: help, health, version and metrics. */
import { formatPrometheus, type MetricFamily, PROMETHEUS_CONTENT_TYPE } from '../prometheus.ts';
import { answerProbe, PROBE_PATHS, type Probes } from './probes.ts';
import { jsonResponse, methodNotAllowed } from './responses.ts';
import type { Handler, Route } from './routes.ts';
import { MESOS_VERSION, versionInfo } from './version.ts';

/** Returns the common routes followed by `own`. */
export function withCommonRoutes(
  kind: string,
  own: readonly Route[],
  metrics: () => Iterable<MetricFamily>,
  probes: Probes,
): readonly Route[] {
  const help: Handler = (_, reply) =>
    reply({ status: 200, contentType: 'text/html', body: helpPage(kind, routes) });
  const version: Handler = (request, reply) => reply(jsonResponse(request, versionInfo));
  const prometheus: Handler = ({ method }, reply) =>
    reply(
      method === 'GET' || method === 'HEAD'
        ? { status: 200, contentType: PROMETHEUS_CONTENT_TYPE, body: formatPrometheus(metrics()) }
        : methodNotAllowed(['GET', 'HEAD'], method),
    );
  const routes: readonly Route[] = [
    // avmesos considers a master dead if it does not respond here.
    { path: '/', isGlobal: true, isExact: true, isOpen: true, handle: help },
    { path: '/help', isGlobal: true, isOpen: true, handle: help },
    ...PROBE_PATHS.map(
      (path): Route => ({
        path,
        isOpen: true,
        handle: (_, reply) => answerProbe(path, probes, reply),
      }),
    ),
    { path: '/version', isGlobal: true, isOpen: true, handle: version },
    { path: '/metrics', isGlobal: true, isExact: true, handle: prometheus },
    ...own,
  ];
  return routes;
}

function helpPage(kind: string, routes: readonly Route[]): string {
  const paths = routes.map(({ path }) => path).sort();
  return [
    `<!doctype html><title>mesozoo ${kind}</title><h1>mesozoo ${kind}</h1>`,
    `<p>It speaks the HTTP API of Apache Mesos ${MESOS_VERSION}: see docs/integrations/mesos.md.</p><ul>`,
    ...paths.map((path) => `<li><a href="${path}">${path}</a></li>`),
    '</ul>\n',
  ].join('\n');
}
