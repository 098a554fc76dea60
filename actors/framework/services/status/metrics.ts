/** The services' Prometheus metrics. docs/reference/metrics.md lists their names. */

import type { MetricFamily } from '#actors/shared/prometheus.ts';
import type { DeploymentState } from '#protocol/services/service-views.ts';
import {
  getDeployment,
  hasCompleted,
  isInCrashLoop,
  isReady,
  listInstances,
  type Service,
} from '../model/records.ts';

/** Each has a time series from the start, because Prometheus misses a counter's first value. */
const RESULTS: readonly DeploymentState[] = [
  'succeeded',
  'rolledBack',
  'failed',
  'superseded',
  'cancelled',
];

export function buildServiceMetrics(services: readonly Service[]): MetricFamily[] {
  const family = (name: string, help: string, getValue: (service: Service) => number) => ({
    name: `mesozoo_service_${name}`,
    kind: name.endsWith('_total') ? ('counter' as const) : ('gauge' as const),
    help,
    samples: services.map((one) => ({ value: getValue(one), labels: { service: one.name } })),
  });
  return [
    family(
      'desired_instances',
      'The instances that the service should have, except completed ones; 0 while it is stopped',
      (one) =>
        Math.max(0, one.volatile.indexes.length - listInstances(one).filter(hasCompleted).length),
    ),
    family(
      'ready_instances',
      'The instances that pass their checks',
      (one) => listInstances(one).filter(isReady).length,
    ),
    family(
      'crash_looping_instances',
      'The instances that have crashed three times or more in a row, and have not recovered',
      (one) => listInstances(one).filter(isInCrashLoop).length,
    ),
    family(
      'restarts_total',
      'Restarts of instances since this master became the leader; replacements do not count',
      ({ volatile }) => volatile.counts.restarts ?? 0,
    ),
    family('deployment_in_progress', '1 until the latest deployment has ended', (one) =>
      Number(!getDeployment(one).chart.isFinal),
    ),
    family(
      'last_failed_deployment_timestamp_seconds',
      'When the latest deployment ended, if it failed or was rolled back; otherwise 0',
      (one) => {
        const { chart, sinceMs } = getDeployment(one);
        return chart.value === 'failed' || chart.value === 'rolledBack' ? sinceMs / 1000 : 0;
      },
    ),
    {
      name: 'mesozoo_service_deployments_total',
      kind: 'counter',
      help: 'Deployments that have ended since this master became the leader',
      samples: services.flatMap(({ name, volatile }) =>
        RESULTS.map((result) => ({
          value: volatile.counts[result] ?? 0,
          labels: { service: name, result },
        })),
      ),
    },
  ];
}
