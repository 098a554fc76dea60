/** What real masters and agents tell Prometheus over HTTP. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readPrometheus } from '../support/prometheus.ts';
import { ask, patientMasters, startCluster, type TestCluster } from './harness.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({
    coords: 1,
    masters: 2,
    agents: 1,
    pages: true,
    env: patientMasters,
  });
}, 60_000);
afterAll(() => cluster.stop());

async function page(port: number) {
  const answer = await fetch(`http://127.0.0.1:${port}/metrics`);
  expect(answer.headers.get('content-type')).toMatch(/^text\/plain; version=0\.0\.4/);
  const families = readPrometheus(await answer.text());
  expect(families.get('process_resident_memory_bytes')?.samples.get('')).toBeGreaterThan(1e6);
  return (name: string, labels = '') => families.get(name)?.samples.get(labels);
}

test('each master says whether it leads, and the one that does knows the cluster', async () => {
  const masters = await Promise.all(cluster.pagePorts.masters.map(page));
  const leading = masters.filter((value) => value('mesozoo_master_leading') === 1);
  expect([masters.length, leading.length]).toEqual([2, 1]);
  expect(leading[0]!('mesozoo_agents', '{state="active"}')).toBe(1);
  const agent = await page(cluster.pagePorts.agents[0]!);
  expect(agent('mesozoo_agent_registered')).toBe(1);
  expect(agent('mesozoo_agent_resource_capacity', '{resource="cpus"}')).toBe(
    leading[0]!('mesozoo_resource_capacity', '{resource="cpus"}'),
  );
});

test('one whose port is taken says so once, and does its work without pages', async () => {
  const port = cluster.pagePorts.agents[0]!;
  await cluster.kill('agent-1');
  const other = createServer((_, response) => response.end('another one')).listen(
    port,
    '127.0.0.1',
  );
  try {
    cluster.start('agent-1');
    const client = await cluster.client();
    const { taskId } = await ask(client, 'mz.task.submit', { name: 'a', command: 'true' });
    await expect
      .poll(async () => (await ask(client, 'mz.task.get', { taskId })).state, { timeout: 30_000 })
      .toBe('TASK_FINISHED');
    const log = readFileSync(join(cluster.directory, 'logs', 'agent-1.log'), 'utf8');
    expect(log.match(/pages cannot be served/g)).toHaveLength(1);
  } finally {
    other.close();
  }
}, 60_000);
