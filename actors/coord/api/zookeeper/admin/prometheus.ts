/**
 * What Prometheus is told: the values of `mntr` that are numbers, under the same names, and those that only make sense
 * where they are asked for again and again.
 */
import { familyOf, type MetricFamily, prometheusText } from '../../../../shared/prometheus.ts';
import { type MonitorValue, monitorValues } from '../words/monitor.ts';
import type { ServerReport, SummaryReport } from '../words/report.ts';

export function metricsText(report: ServerReport): string {
  const values = [...monitorValues(report), ...report.series].flatMap(single);
  return prometheusText([...values, ...report.summaries.map(summary)]);
}

function single({ name, value, kind }: MonitorValue): MetricFamily[] {
  if (typeof value !== 'number' || kind === 'text') return [];
  return [familyOf({ name: name.replace(/[^A-Za-z0-9_:]/g, '_'), value, kind })];
}

function summary({ name, count, sum, quantiles }: SummaryReport): MetricFamily {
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
