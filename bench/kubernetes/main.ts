/**
 * Measures the API server's write, a transaction that replaces one key, on the Kubernetes adapter
 * over three coords and on an etcd of three members. Both have default settings, and take turns.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { startCluster } from '#tests/cluster/harness.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { connectEtcd, type EtcdClient } from '#tests/workloads/kubernetes/etcd-client.ts';
import { killPrograms, startAdapter, startEtcd } from '#tests/workloads/kubernetes/programs.ts';
import { Histogram } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { ensureNewestEtcd } from './etcd.ts';

const options = readOptions({
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '3' },
  bytes: { type: 'string', default: '2048' },
  json: { type: 'boolean', default: false },
});
const [rounds, seconds, bytes] = (['rounds', 'seconds', 'bytes'] as const).map((name) => {
  if (!/^[1-9]\d*$/.test(options[name])) throw new Error(`--${name} must be a positive integer`);
  return Number(options[name]);
}) as [number, number, number];
const WARM_UP_SECONDS = 2;
const loads = [
  { name: '1 writer', writers: 1, endpoints: 1 },
  { name: '64 writers', writers: 64, endpoints: 1 },
  { name: '64 writers on two endpoints', writers: 64, endpoints: 2 },
];
const value = randomBytes(bytes);
let keyCount = 0;

async function measure(clients: readonly EtcdClient[], writers: number, durationSeconds: number) {
  const latencies = new Histogram();
  const startMs = performance.now();
  const write = async (_: unknown, index: number) => {
    const key = `/registry/pods/default/pod-${keyCount++}`;
    for (let revision = 0; performance.now() < startMs + durationSeconds * 1000;) {
      const sentMs = performance.now();
      const reply = await clients[index % clients.length]!.put(key, value, revision);
      if (!reply.succeeded) throw new Error(`the write of ${key} met a conflict`);
      latencies.add(performance.now() - sentMs);
      revision = reply.header.revision;
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
  const rate = (latencies.count * 1000) / (performance.now() - startMs);
  // The next measurement starts with all endpoints up to date.
  for (const client of clients) await client.get('-');
  return { rate, median: latencies.percentile(0.5), p99: latencies.percentile(0.99) };
}

await requirePrerequisites('Kubernetes adapter', 'Go');
const etcd = await ensureNewestEtcd();
const cluster = await startCluster({ masters: 1, agents: 0 });
const clients: Record<'ours' | 'etcd', EtcdClient[]> = { ours: [], etcd: [] };
try {
  const { directory, natsUrl } = cluster;
  for (const socket of ['a.sock', 'b.sock']) {
    await startAdapter({ natsUrl, directory, socket });
    clients.ours.push(connectEtcd(`unix:${join(directory, socket)}`));
  }
  // etcd's first endpoint is its leader, which is the fastest.
  for (const address of await startEtcd(directory, 3, etcd)) {
    const client = connectEtcd(address);
    const { leader, header } = await client.call('Maintenance.Status', {});
    clients.etcd[leader === header.member_id ? 'unshift' : 'push'](client);
  }
  for (const side of Object.values(clients)) await measure(side.slice(0, 2), 64, WARM_UP_SECONDS);

  const figures: Figure[] = [];
  for (const { name, writers, endpoints } of loads) {
    const run = (side: EtcdClient[]) => measure(side.slice(0, endpoints), writers, seconds);
    const results: Record<keyof typeof clients, Awaited<ReturnType<typeof measure>>>[] = [];
    while (results.length < rounds)
      results.push({ ours: await run(clients.ours), etcd: await run(clients.etcd) });
    for (const field of ['rate', 'median', 'p99'] as const)
      figures.push({
        what: `${name}: ${field}`,
        unit: field === 'rate' ? 'writes/s' : 'ms',
        values: results.map(({ ours }) => ours[field]),
        peers: { etcd: results.map(({ etcd }) => etcd[field]) },
      });
  }
  printFigures(figures, options.json);
} finally {
  for (const client of Object.values(clients).flat()) client.close();
  await killPrograms();
  await cluster.stop();
}
