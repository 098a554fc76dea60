/** Reads the alert rules and the dashboard. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';

export const MONITORING_DIRECTORY = join(import.meta.dirname, '../../infra/monitoring');

export const readMonitoringFile = (name: string) =>
  parse(readFileSync(join(MONITORING_DIRECTORY, name), 'utf8'));

export const alerts: { alert: string; expr: string; annotations: { runbook: string } }[] =
  readMonitoringFile('alerts.yml').groups.flatMap(({ rules }: { rules: unknown }) => rules);

const panels: { targets: { expr: string }[] }[] = readMonitoringFile('dashboard.json').panels;
export const panelQueries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));

/** Returns the words of a PromQL query that are not strings, labels, ranges, functions or operators. */
export function listMetricNames(query: string): string[] {
  const rest = query.replace(
    /".*?"|\{.*?\}|\[.*?\]|\w+ by \(.*?\)|\w+\(|\b(and|or|unless)\b/g,
    ' ',
  );
  return rest.match(/[a-z_]\w*/gi) ?? [];
}
