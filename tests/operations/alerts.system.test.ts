/** The files in infra/monitoring. tests/cluster/metrics.system.test.ts checks that their metrics exist. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { alerts, MONITORING_DIRECTORY, panelQueries, readMonitoringFile } from './monitoring.ts';

function runPromtool(...args: string[]): void {
  const { status, output } = spawnSync('promtool', args, { cwd: MONITORING_DIRECTORY });
  expect(status, output?.join('')).toBe(0);
}

describe('promtool', { timeout: 120_000 }, () => {
  test('accepts the configuration and its rules', () =>
    runPromtool('check', 'config', 'prometheus.yml'));

  test('sees each alert fire after its fault, and not before', () =>
    runPromtool('test', 'rules', 'alerts.test.yml'));

  test("accepts the dashboard's queries", () => {
    const directory = mkdtempSync(join(tmpdir(), 'mesozoo-dashboard-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const rules = panelQueries.map((expr, index) => ({ record: `panel${index}`, expr }));
    const file = join(directory, 'rules.yml');
    writeFileSync(file, JSON.stringify({ groups: [{ name: 'dashboard', rules }] }));
    runPromtool('check', 'rules', file);
  });
});

test('each alert has a unit test, and links to its runbook entry', () => {
  const names = alerts.map(({ alert }) => alert);
  expect(readMonitoringFile('alerts.test.yml').tests).toMatchObject(
    names.map((name) => ({ name })),
  );
  const guide = 'docs/operations/metrics.md';
  const text = readFileSync(new URL(`../../${guide}`, import.meta.url), 'utf8');
  expect(text.match(/(?<=^### )Mesozoo\w+/gm)).toEqual(names);
  for (const { alert, annotations } of alerts)
    expect(annotations.runbook).toBe(`${guide}#${alert.toLowerCase()}`);
});
