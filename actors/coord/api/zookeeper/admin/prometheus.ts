/**
 * The Prometheus metrics: the numeric values of `mntr` under the same names, plus the process
 * metrics.
 */
import { formatPrometheus, type MetricFamily, toMetricFamily } from '#actors/shared/prometheus.ts';
import { type MonitorValue, monitorValues } from '../four-letter-words/monitor.ts';
import type { ServerReport, SummaryReport } from '../stats/report.ts';

export function formatMetrics(report: ServerReport): string {
  const values = monitorValues(report).flatMap(toFamily);
  const series = report.series.map((metric) => toMetricFamily(metric));
  return formatPrometheus([...values, ...series, ...report.summaries.map(toSummaryFamily)]);
}

function toFamily({ name, value, kind }: MonitorValue): MetricFamily[] {
  if (typeof value !== 'number' || kind === 'text') return [];
  return [toMetricFamily({ name: name.replace(/[^A-Za-z0-9_:]/g, '_'), value, kind })];
}

export function toSummaryFamily({ name, count, sum, quantiles }: SummaryReport): MetricFamily {
  return {
    name,
    kind: 'summary',
    help: name,
    samples: [
      ...quantiles.map(({ quantile, value }) => ({
        value,
        labels: { quantile: String(quantile) },
      })),
      { suffix: '_count', value: count },
      { suffix: '_sum', value: sum },
    ],
  };
}
