/** What every master and every agent answers by itself. */
import { type MetricFamily, PROMETHEUS_CONTENT_TYPE, prometheusText } from '../prometheus.ts';
import { emptyAnswer, jsonAnswer, methodNotAllowed } from './answers.ts';
import type { Handler, Route } from './routes.ts';
import { MESOS_VERSION, versionInfo } from './version.ts';

/** `own` and the common ones. */
export function withCommonRoutes(
  kind: string,
  own: readonly Route[],
  metrics: () => Iterable<MetricFamily>,
): readonly Route[] {
  const help: Handler = (_, reply) =>
    reply({ status: 200, contentType: 'text/html', body: helpPage(kind, routes) });
  const version: Handler = (request, reply) => reply(jsonAnswer(request, versionInfo));
  const prometheus: Handler = ({ method }, reply) =>
    reply(
      method === 'GET' || method === 'HEAD'
        ? { status: 200, contentType: PROMETHEUS_CONTENT_TYPE, body: prometheusText(metrics()) }
        : methodNotAllowed(['GET', 'HEAD'], method),
    );
  const routes: readonly Route[] = [
    // avmesos takes a master for dead that does not answer here.
    { path: '/', isGlobal: true, isExact: true, isOpen: true, handle: help },
    { path: '/help', isGlobal: true, isOpen: true, handle: help },
    { path: '/health', isOpen: true, handle: (_, reply) => reply(emptyAnswer(200)) },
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
    `<p>It speaks the HTTP API of Apache Mesos ${MESOS_VERSION}: see docs/guides/mesos-api.md.</p><ul>`,
    ...paths.map((path) => `<li><a href="${path}">${path}</a></li>`),
    '</ul>\n',
  ].join('\n');
}
