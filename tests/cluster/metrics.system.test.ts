/** The metrics, health and versions that real coords, masters and agents report. */

import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { treePaths } from '#protocol/znodes/paths.ts';
import { version } from '#runtime/process/version.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { alerts, listMetricNames, panelQueries } from '../operations/monitoring.ts';
import { createAuthority, type Keys, storePassword } from '../support/certificates.ts';
import { reservePort } from '../support/nats-server.ts';
import { parsePrometheus } from '../support/prometheus.ts';
import { longMasterSessionEnv, requestJson, startCluster, type TestCluster } from './harness.ts';

let cluster: TestCluster;
let keys: Keys;
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-metrics-'));
const PATIENT = { timeout: 60_000, interval: 250 };
beforeAll(async () => {
  keys = createAuthority(directory, 'authority').sign('server', '/CN=localhost');
  cluster = await startCluster({
    coords: 3,
    zooCfg: [
      'clientPort=2181\nsecureClientPort=2281\nadmin.serverPort=8181\nssl.clientAuth=none',
      `ssl.keyStore.location=${keys.pkcs12}`,
      `ssl.keyStore.password=${storePassword}`,
    ].join('\n'),
    masters: 2,
    agents: 1,
    http: true,
    env: longMasterSessionEnv,
  });
}, 60_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

const getCoordPort = (name: string) => cluster.memberPorts[Number(name.at(-1)) - 1]!.admin!;
const COORDS = ['coord-1', 'coord-2', 'coord-3'];

async function probe(port: number, path: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`);
  return `${response.status} ${await response.text()}`.trim();
}

function runStatus(): Promise<object> {
  const cli = join(import.meta.dirname, '../../cli/mesozoo');
  return new Promise((done) =>
    execFile(cli, ['status', '--servers', '--nats', cluster.natsUrl], (error, stdout, stderr) =>
      done({ code: error?.code ?? 0, stdout, stderr }),
    ),
  );
}

async function scrape(port: number) {
  const response = await fetch(`http://127.0.0.1:${port}/metrics`);
  expect(response.headers.get('content-type')).toMatch(/^text\/plain; version=0\.0\.4/);
  const families = parsePrometheus(await response.text());
  expect(families.get('process_resident_memory_bytes')?.samples.get('')).toBeGreaterThan(1e6);
  return (name: string, labels = '') => families.get(name)?.samples.get(labels);
}

test("each master reports whether it leads, and the leader reports the cluster's metrics", async () => {
  const masters = await Promise.all(cluster.httpPorts.masters.map(scrape));
  const leading = masters.filter((value) => value('mesozoo_master_leading') === 1);
  expect([masters.length, leading.length]).toEqual([2, 1]);
  expect(leading[0]!('mesozoo_agents', '{state="active"}')).toBe(1);
  const scrapeAgent = () => scrape(cluster.httpPorts.agents[0]!);
  await expect.poll(async () => (await scrapeAgent())('mesozoo_agent_registered')).toBe(1);
  const agent = await scrapeAgent();
  expect(agent('mesozoo_agent_resource_capacity', '{resource="cpus"}')).toBe(
    leading[0]!('mesozoo_resource_capacity', '{resource="cpus"}'),
  );
});

test('every metric in the alert rules and the dashboard is served', async () => {
  const queries = [...alerts.map(({ expr }) => expr), ...panelQueries];
  const names = [...new Set(queries.flatMap(listMetricNames))];
  const { masters, agents } = cluster.httpPorts;
  const ports = [getCoordPort('coord-1'), ...masters, ...agents];
  const proxied = { listen: await reservePort(), resources: { ports: 1 } };
  const unused = { name: 'unused', count: 0, command: 'true', ...proxied };
  await requestJson(await cluster.client(), 'mz.service.apply', unused);
  const client = await cluster.client();
  // The agent may not have registered yet.
  const createVolume = () => requestJson(client, 'mz.volume.create', { name: 'v', sizeMiB: 1 });
  await expect.poll(createVolume, PATIENT).toMatchObject({ name: 'v' });
  // This cluster has no supervisor to register its host. The third master is a problem.
  const standalone = { name: 'a', address: 'a', coords: [], masters: 3, agents: 0 };
  const { system } = new DataDirectory(cluster.directory).loadSecrets();
  await requestJson(client, 'mz.znode.create', {
    path: treePaths.hostRegistry,
    data: JSON.stringify({ hosts: [], standalone }),
    auth: [{ scheme: 'digest', auth: `system:${system}` }],
  });
  const listMissing = async () => {
    const pages = await Promise.all(ports.map((port) => probe(port, '/metrics')));
    return names.filter((name) => !new RegExp(`^${name}[ {]`, 'm').test(pages.join('\n')));
  };
  // Prometheus itself adds `up`.
  await expect.poll(listMissing, PATIENT).toEqual(['up']);
  const coord = await scrape(getCoordPort(await cluster.leadingCoord()));
  expect(coord('fsynctime', '_sum')).toBeGreaterThan(0);
  expect(coord('mesozoo_last_backup_timestamp_seconds')).toBe(0);
  expect(coord('mesozoo_certificate_expiry_timestamp_seconds', '{use="zookeeper"}')).toBe(
    new X509Certificate(readFileSync(keys.certificate)).validToDate.getTime() / 1000,
  );
}, 120_000);

test('every kind of process is healthy, and reports its version and disk space', async () => {
  const { masters, agents } = cluster.httpPorts;
  const ports = { coord: getCoordPort('coord-1'), master: masters[0]!, agent: agents[0]! };
  for (const [kind, port] of Object.entries(ports)) {
    await expect.poll(() => probe(port, '/health'), PATIENT).toBe('200');
    const value = await scrape(port);
    expect(value('mesozoo_build_info', `{kind="${kind}",version="${version}"}`)).toBe(1);
    expect(value('mesozoo_disk_available_bytes')).toBeLessThan(value('mesozoo_disk_size_bytes')!);
    await expect
      .poll(() => readFileSync(join(cluster.directory, 'logs', `${kind}-1.log`), 'utf8'))
      .toContain(`"version":"${version}"`);
  }
  const sixVersions = new RegExp(`(${version.replace('+', '\\+')}.*){6}`, 's');
  await expect
    .poll(runStatus, PATIENT)
    .toMatchObject({ code: 0, stdout: expect.stringMatching(sixVersions) });
}, 120_000);

test('an agent whose HTTP port is in use logs that once, and still runs tasks', async () => {
  const port = cluster.httpPorts.agents[0]!;
  await cluster.kill('agent-1');
  const other = createServer((_, response) => response.end('another one')).listen(
    port,
    '127.0.0.1',
  );
  try {
    cluster.start('agent-1');
    const client = await cluster.client();
    const { taskId } = await requestJson(client, 'mz.task.submit', { name: 'a', command: 'true' });
    await expect
      .poll(async () => (await requestJson(client, 'mz.task.get', { taskId })).state, {
        timeout: 30_000,
      })
      .toBe('TASK_FINISHED');
    const log = readFileSync(join(cluster.directory, 'logs', 'agent-1.log'), 'utf8');
    expect(log.match(/cannot listen for HTTP/g)).toHaveLength(1);
  } finally {
    other.close();
  }
}, 60_000);

test('one silent coord degrades the cluster, and two make it unavailable', async () => {
  // The previous test has left the agent without its port.
  await cluster.kill('agent-1');
  cluster.start('agent-1');
  await expect.poll(() => probe(cluster.httpPorts.agents[0]!, '/ready'), PATIENT).toBe('200');
  const leader = await cluster.leadingCoord();
  const [second, survivor] = COORDS.filter((name) => name !== leader) as [string, string];
  const ports = [getCoordPort(survivor), ...cluster.httpPorts.masters];
  const expectProbes = async (path: string, pattern: RegExp, at = ports) => {
    for (const port of at) await expect.poll(() => probe(port, path), PATIENT).toMatch(pattern);
  };
  const expectStatus = (code: number, problem: RegExp) =>
    expect.poll(runStatus, PATIENT).toMatchObject({
      code,
      stdout: expect.stringMatching(new RegExp(`^${leader.at(-1)} +no answer`, 'm')),
      stderr: expect.stringMatching(problem),
    });
  const withAgent = [...ports, ...cluster.httpPorts.agents];

  await cluster.kill(leader);
  await expectProbes('/health', /^200 .*degraded.*COORD_FAILED/);
  await expectProbes('/ready', /^200$/);
  await expectStatus(4, /no further coord may fail/);
  await expect
    .poll(async () => (await scrape(ports[0]!))('mesozoo_coord_leader_changes_total'), PATIENT)
    .toBeGreaterThan(0);

  cluster.signal(second, 'SIGSTOP');
  await expectProbes('/health', /^503 .*unavailable.*NO_QUORUM/);
  await expectStatus(1, /1 of 3 votes.*mesozoo recover/);
  await expectProbes('/ready', /^503/, withAgent);
  await expectProbes('/health', /^503 .*unavailable.*NO_MASTER/, [...cluster.httpPorts.agents]);

  cluster.signal(second, 'SIGCONT');
  cluster.start(leader);
  await expectProbes('/health', /^200$/, withAgent);
}, 300_000);
