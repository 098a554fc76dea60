import { expect, test } from 'vitest';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import {
  BACKUP_SOURCE,
  type HostFinding,
  hostRemedies,
  REPORT_INTERVAL_MS,
} from '#protocol/cluster/host-report.ts';
import { FIRST_HOST } from '#protocol/cluster/server-names.ts';
import { pack } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SmallCluster, subjects } from '../testing/small-cluster.ts';

const HOUR_MS = 3_600_000;
const disk: HostFinding = { code: 'DISK_FILLING', severity: 'warning', key: '1', message: 'full' };
const hosts = ['a', 'b', 'c'].map((name) => ({
  id: `${name}-000000`,
  name,
  address: '10.0.0.1',
  coords: [],
  masters: 0,
  ...(name !== 'a' && { joined: {} }),
}));

function createLab() {
  const cluster = new SmallCluster();
  cluster.coord.write('create', { path: treePaths.hostRegistry, data: JSON.stringify({ hosts }) });
  const master = cluster.master('m1');
  cluster.lead(master);
  const { transport, clock } = cluster.world.ports('hosts');
  const send = (host: string, fields: object = {}, subject = subjects.hostReports()) => {
    const report = { host, isSupervised: true, source: 'agent', wallMs: clock.wallMs() };
    transport.publish(subject, pack({ ...report, findings: [], ...fields }));
    cluster.run(10);
  };
  const list = () =>
    (cluster.ask('cluster.state', {}) as unknown as ClusterState).problems.filter(
      ({ code }) => code in hostRemedies,
    );
  /** Lets the hosts report in turn with these offsets. Returns every message that was listed. */
  const sendClocks = (rounds: number, offsetsMs: readonly number[]) => {
    const seen = new Set<string>();
    for (let round = 0; round < rounds; round++)
      for (const [index, offsetMs] of offsetsMs.entries()) {
        send(hosts[index]!.name, { wallMs: clock.wallMs() + offsetMs });
        cluster.run(REPORT_INTERVAL_MS / offsetsMs.length);
        for (const { message } of list()) seen.add(message);
      }
    return [...seen];
  };
  return { cluster, master, transport, send, list, sendClocks };
}

test('the processes of a host give one problem, which names each disk once', () => {
  const { send, list } = createLab();
  send(FIRST_HOST, { source: 'coord', findings: [{ ...disk, severity: 'degraded' }] });
  send(FIRST_HOST, { findings: [{ ...disk, message: 'the same disk' }] });
  send(FIRST_HOST, { source: 'master', findings: [{ ...disk, key: '2', message: 'another' }] });
  expect(list()).toMatchObject([
    { object: 'host/a', severity: 'degraded', message: 'on host a, full; on host a, another' },
  ]);
});

test('a problem outlasts silence and a failover, until its host is repaired or leaves', () => {
  const { cluster, master, send, list } = createLab();
  for (const host of ['b', 'c']) send(host, { findings: [disk] });
  cluster.run(100_000);
  cluster.failOver(master);
  cluster.run(100_000);
  expect(list()).toHaveLength(2);
  send('b');
  expect(list()).toMatchObject([{ object: 'host/c' }]);
  const data = JSON.stringify({ hosts: hosts.slice(0, 2) });
  cluster.coord.write('set', { path: treePaths.hostRegistry, data });
  cluster.run(5_000);
  expect(list()).toEqual([]);
  expect([...cluster.coord.nodes.keys()].filter((path) => path.includes('@'))).toEqual([]);
});

test('a removed process is forgotten, but the backups of a dead supervisor are not', () => {
  const { send, list, sendClocks } = createLab();
  send('a', { source: 'coord', findings: [disk] });
  send('a', { source: BACKUP_SOURCE, findings: [{ ...disk, code: 'BACKUP_FAILING' }] });
  sendClocks(10, [0]);
  expect(list()).toMatchObject([{ code: 'BACKUP_FAILING' }]);
});

test('a host without a supervisor is listed, and a new message costs no write', () => {
  const { cluster, send, list } = createLab();
  for (const message of ['91 %', '92 %']) {
    send('box', { isSupervised: false, findings: [{ ...disk, message }] });
    cluster.run(REPORT_INTERVAL_MS);
  }
  expect(list()).toMatchObject([{ message: 'on host box, 92 %' }]);
  expect(cluster.coord.nodes.get(`${treePaths.hostReports}/agent@box`)!.stat.version).toBe(0);
});

test('an agent-only host speaks only of itself, and within bounds', () => {
  const { cluster, transport, send, list } = createLab();
  const subject = subjects.hostReports('c-000000');
  transport.publish(subject, Uint8Array.of(0xc1));
  send('a', { findings: Array(100).fill(disk) }, subject);
  send('a', { findings: [{ ...disk, code: 'NO_QUORUM' }] }, subject);
  send('a', { findings: [{ ...disk, severity: 'unavailable' }] }, subject);
  send('a', { findings: [disk] }, subjects.hostReports('gone-000000'));
  expect(list()).toEqual([]);
  for (const key of ['1', '2'])
    send('a', { source: key, findings: [{ ...disk, key, message: `x\n\x1b${key}` }] }, subject);
  expect(list()).toMatchObject([{ object: 'host/c', message: 'on host c, x 1' }]);
  expect(cluster.crashes).toEqual([]);
});

test.each([
  [[0, 0, 3 * HOUR_MS], 'on host c, the clock is 3h ahead of'],
  // The leader's own clock is wrong.
  [[0, HOUR_MS, HOUR_MS], 'on host a, the clock is 1h behind'],
  [[0, -HOUR_MS], 'on host b, the clock is 1h behind'],
])('with the offsets %j, only this is ever listed: %s', (offsetsMs, message) => {
  const { list, sendClocks } = createLab();
  const correct = offsetsMs.map(() => 0);
  expect(sendClocks(4, correct)).toEqual([]);
  expect(sendClocks(4, offsetsMs)).toEqual([expect.stringContaining(message)]);
  expect(sendClocks(4, correct)).toEqual([expect.stringContaining(message)]);
  expect(list()).toEqual([]);
});

test('reports that are late, or that cross a jump of all clocks, show no skew', () => {
  const { sendClocks } = createLab();
  for (const lateMs of [0, 0, 0, 30_000, 20_000, 10_000, 0, HOUR_MS, HOUR_MS, 0])
    expect(sendClocks(1, [0, 0, -lateMs])).toEqual([]);
});
