/** The Prometheus metrics of the host's service proxy. docs/reference/discovery.md lists them. */
import type { ProxyMetrics } from '#protocol/services/catalog.ts';
import type { MetricFamily } from '../../shared/prometheus.ts';

export function buildProxyMetrics(services: readonly ProxyMetrics[]): MetricFamily[] {
  const build = (
    name: string,
    help: string,
    field: Exclude<keyof ProxyMetrics, 'service'>,
    label?: string,
  ): MetricFamily => ({
    name: `mesozoo_proxy_${name}`,
    kind: name.endsWith('_total') ? 'counter' : 'gauge',
    help,
    samples: services.flatMap(({ service, [field]: values }) =>
      typeof values === 'number'
        ? [{ value: values, labels: { service } }]
        : Object.entries(values).map(([key, value]) => ({
            value,
            labels: { service, [label!]: key },
          })),
    ),
  });
  return [
    build('requests_total', 'HTTP requests by the class of their status', 'responses', 'code'),
    build('errors_total', 'Attempts that an instance did not accept or answer', 'errorsTotal'),
    build('connections_total', 'Accepted connections of clients', 'connectionsTotal'),
    build('connections', 'Open connections of clients', 'connections'),
    build('held', 'Connections and requests that wait for an instance', 'held'),
    build('rejected_total', 'Connections and requests that got no instance', 'rejected', 'reason'),
  ];
}
