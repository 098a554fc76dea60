/** Parses the zoo.cfg settings of the admin server and the metrics endpoint. */
import { type HttpSettings, zooKeeperDefaults } from './settings.ts';
import { PORT_MAX, type ZooCfgValues } from './zoo-cfg-values.ts';

export function parseAdmin(values: ZooCfgValues): HttpSettings | undefined {
  const port = values.integer('admin.serverPort', 1, PORT_MAX);
  const path = values.matching(
    'admin.commandURL',
    /^(\/[^\s/]+)+$/,
    'a path without a trailing slash',
  );
  const base = zooKeeperDefaults.admin as HttpSettings;
  if (values.flag('admin.enableServer') === false) return undefined;
  return {
    port: port ?? base.port,
    address: values.text('admin.serverAddress'),
    path: path ?? base.path,
  };
}

const metricsProviders = [
  'PrometheusMetricsProvider',
  'DefaultMetricsProvider',
  'NullMetricsProvider',
];

/** Setting the port is enough to enable the endpoint, because Prometheus is the only provider. */
export function parseMetrics(values: ZooCfgValues): HttpSettings | undefined {
  const provider = values.text('metricsProvider.className')?.split('.').at(-1);
  const port = values.integer('metricsProvider.httpPort', 1, PORT_MAX);
  if (provider !== undefined && !metricsProviders.includes(provider))
    throw values.invalid(
      'metricsProvider.className',
      `expected one of ${metricsProviders.join(', ')}`,
    );
  const isEnabled = provider?.startsWith('Prometheus') ?? port !== undefined;
  if (!isEnabled) return undefined;
  return { port: port ?? 7000, address: values.text('metricsProvider.httpHost'), path: '/metrics' };
}
