/**
 * `npm run bench -- million`: runs three coords with a million znodes. Measures the create rate,
 * memory use, the longest event loop pause during snapshots and catch-up, and the recovery time of
 * one member and of the ensemble after kill -9.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pause, startCluster, type TestCluster } from '#tests/cluster/harness.ts';
import { Histogram } from '../../load/histogram.ts';
import { readOptions } from '../../options.ts';
import { type Figure, printFigures } from '../../report.ts';
import { sendCommand } from '../contenders/four-letter-words.ts';
import { openConnection, type Server } from '../load/connection.ts';
import { createTemplate, getTemplate, setTemplate } from '../load/frames.ts';
import { residentBytes } from '../process-tree.ts';
import { fill, KNOWN_PATH, ROOT, setMany, VALUE_BYTES, ZNODES_MIN } from './fill.ts';
import { Stalls } from './stalls.ts';

const values = readOptions({
  znodes: { type: 'string', default: '1000000' },
  sets: { type: 'string', default: '1000000' },
  rounds: { type: 'string', default: '3' },
  json: { type: 'boolean', default: false },
});
const [znodes, sets, rounds] = [values.znodes, values.sets, values.rounds].map(Number) as [
  number,
  number,
  number,
];
if (![sets, rounds].every((count) => count >= 1) || !(znodes >= ZNODES_MIN)) {
  console.error(
    `usage: npm run bench -- million [--znodes N] [--sets N] [--rounds N] [--json], at least ${ZNODES_MIN} znodes`,
  );
  process.exit(2);
}

const MEMBERS = [1, 2, 3];
/** Time allowed for background work to finish. */
const SETTLE_MS = 3000;
/** Timeout for snapshots, because a small tree may never trigger one. */
const SNAPSHOT_MS_MAX = 60_000;
const POLL_INTERVAL_MS = 20;
const PAUSE_GOAL = { atMost: 50 };
const figures = new Map<string, Figure & { values: number[] }>();

for (let round = 0; round < rounds; round++) await measure();
printFigures([...figures.values()], values.json);
process.exit(0);

async function measure(): Promise<void> {
  const stalls = new Stalls();
  const cluster = await startCluster({ masters: 1, agents: 0, env: stalls.env });
  try {
    await measureGrowth(cluster, stalls);
    await measureSnapshots(cluster, stalls);
    await measureCatchUp(cluster, stalls);
    await measureStarts(cluster);
  } finally {
    await cluster.stop();
    stalls.remove();
  }
}

async function measureGrowth(cluster: TestCluster, stalls: Stalls): Promise<void> {
  const before = listPids(cluster).map((pid) => residentBytes([pid]));
  const fromMs = Date.now();
  add('znodes created', await fill(cluster.zookeeperAddresses, znodes), '/s');
  addPause('during creates', 'a member', stalls.worst(listPids(cluster), fromMs));
  const filledMs = Date.now();
  await pause(SETTLE_MS);
  const each = listPids(cluster).map((pid, index) => {
    const grown = residentBytes([pid]) - (before[index] as number);
    return grown / znodes - VALUE_BYTES;
  });
  add('resident memory per znode, excluding data', Math.max(...each), 'B', { atMost: 600 });
  await measureLoneWriter(cluster, filledMs);
}

/**
 * Measures a single writer until the members have saved the snapshots deferred during the burst
 * that ended at `fromMs`.
 */
async function measureLoneWriter(cluster: TestCluster, fromMs: number): Promise<void> {
  const writer = await openConnection(getAddress(cluster, 1));
  const set = setTemplate(KNOWN_PATH, Buffer.alloc(VALUE_BYTES));
  const latencies = new Histogram();
  writer.start(
    1,
    () => set,
    (_now, latencyMs) => latencies.add(latencyMs),
  );
  const isOver = () =>
    countSnapshotsSince(cluster, fromMs) >= MEMBERS.length || Date.now() - fromMs > SNAPSHOT_MS_MAX;
  do await pause(10 * POLL_INTERVAL_MS);
  while (!isOver());
  await writer.stop();
  writer.close();
  add('snapshots saved after the last creation', (Date.now() - fromMs) / 1000, 's');
  add('meanwhile one set at a time: p50', latencies.percentile(0.5), 'ms');
  add('meanwhile one set at a time: p99', latencies.percentile(0.99), 'ms');
}

async function measureSnapshots(cluster: TestCluster, stalls: Stalls): Promise<void> {
  const fromMs = Date.now();
  add('znodes set', await setMany(cluster.zookeeperAddresses, znodes, sets), '/s');
  await pause(SETTLE_MS);
  add('snapshots taken meanwhile, by all members', countSnapshotsSince(cluster, fromMs), '');
  addPause('during sets', 'a member', stalls.worst(listPids(cluster), fromMs));
  const resident = listPids(cluster).map((pid) => residentBytes([pid]) / 2 ** 20);
  add('resident memory of the largest member', Math.max(...resident), 'MiB');
}

async function measureCatchUp(cluster: TestCluster, stalls: Stalls): Promise<void> {
  const leader = Number((await cluster.leadingCoord()).slice('coord-'.length));
  const lagging = MEMBERS.find((member) => member !== leader) as number;
  const others = MEMBERS.filter((member) => member !== lagging);
  const servers = others.map((member) => getAddress(cluster, member));
  await cluster.kill(`coord-${lagging}`);
  await setMany(servers, znodes, sets);
  await pause(SETTLE_MS);
  const watched = await openConnection(getAddress(cluster, leader));
  const fromMs = Date.now();
  const startedAt = performance.now();
  cluster.start(`coord-${lagging}`);
  let slowestMs = 0;
  watched.start(
    1,
    () => getTemplate(KNOWN_PATH),
    (_now, latencyMs) => {
      slowestMs = Math.max(slowestMs, latencyMs);
    },
  );
  await waitUntilServing(getAddress(cluster, lagging));
  const servingMs = Date.now();
  await waitForZxid(getAddress(cluster, lagging), await readZxid(servers[0] as Server));
  const seconds = (performance.now() - startedAt) / 1000;
  await watched.stop();
  watched.close();
  add(`member that missed ${sets} sets: restart and catch-up`, seconds, 's');
  const pids = others.map((member) => getPid(cluster, member));
  addPause('meanwhile', 'the others', stalls.worst(pids, fromMs));
  add('meanwhile: slowest get at the leader', slowestMs, 'ms');
  const own = stalls.worst([getPid(cluster, lagging)], servingMs);
  addPause('meanwhile, once it serves', 'the restarted member', own);
}

async function measureStarts(cluster: TestCluster): Promise<void> {
  const leader = Number((await cluster.leadingCoord()).slice('coord-'.length));
  const member = MEMBERS.find((one) => one !== leader) as number;
  await cluster.kill(`coord-${member}`);
  const oneAt = performance.now();
  cluster.start(`coord-${member}`);
  await waitUntilReadable(getAddress(cluster, member));
  add('member killed and started: first read', (performance.now() - oneAt) / 1000, 's', {
    atMost: 10,
  });
  await Promise.all(MEMBERS.map((one) => cluster.kill(`coord-${one}`)));
  const allAt = performance.now();
  for (const one of MEMBERS) cluster.start(`coord-${one}`);
  await waitUntilWritable(getAddress(cluster, 1));
  add('all members killed and started: first write', (performance.now() - allAt) / 1000, 's', {
    atMost: 10,
  });
}

// ── Polling the ensemble ───────────────────────────────────────────────────────────────────────────────────────

async function waitUntilServing(server: Server): Promise<void> {
  while ((await sendCommand(server, 'srvr')) === '') await pause(POLL_INTERVAL_MS);
}

async function waitUntilReadable(server: Server): Promise<void> {
  while ((await tryRequest(server, getTemplate(KNOWN_PATH))) !== 0) await pause(POLL_INTERVAL_MS);
}

async function waitUntilWritable(server: Server): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    const path = `${ROOT}/started-${process.pid}-${attempt}`;
    if ((await tryRequest(server, createTemplate(path, Buffer.alloc(0)))) === 0) return;
    await pause(POLL_INTERVAL_MS);
  }
}

/** Returns the ZooKeeper error code, or undefined if the server does not accept sessions yet. */
async function tryRequest(
  server: Server,
  template: ReturnType<typeof getTemplate>,
): Promise<number | undefined> {
  let connection: Awaited<ReturnType<typeof openConnection>>;
  try {
    connection = await openConnection(server, 1000);
  } catch {
    return undefined;
  }
  try {
    return await connection.request(template);
  } finally {
    connection.close();
  }
}

async function readZxid(server: Server): Promise<bigint> {
  const zxid = /^Zxid: (0x[0-9a-f]+)$/m.exec(await sendCommand(server, 'srvr'))?.[1];
  return BigInt(zxid ?? 0);
}

async function waitForZxid(server: Server, zxid: bigint): Promise<void> {
  while ((await readZxid(server)) < zxid) await pause(POLL_INTERVAL_MS);
}

function countSnapshotsSince(cluster: TestCluster, fromMs: number): number {
  return MEMBERS.flatMap((member) =>
    readFileSync(join(cluster.directory, 'logs', `coord-${member}.log`), 'utf8').split('\n'),
  ).filter((line) => {
    if (!line.includes('"snapshot saved"')) return false;
    return new Date((JSON.parse(line) as { time: string | number }).time).getTime() >= fromMs;
  }).length;
}

function listPids(cluster: TestCluster): number[] {
  return MEMBERS.map((member) => getPid(cluster, member));
}

function getPid(cluster: TestCluster, member: number): number {
  const pid = cluster.pidOf(`coord-${member}`);
  if (pid === undefined) throw new Error(`coord-${member} is not running`);
  return pid;
}

function getAddress(cluster: TestCluster, member: number): Server {
  return cluster.zookeeperAddresses[member - 1] as Server;
}

/**
 * Records both wall and cpu time, because on an overloaded host wall time includes other processes'
 * work.
 */
function addPause(when: string, who: string, worst: { ms: number; cpuMs: number }): void {
  add(`${when}: longest pause of ${who}`, worst.ms, 'ms', PAUSE_GOAL);
  add(`${when}: longest pause of ${who}, in cpu time`, worst.cpuMs, 'ms');
}

function add(what: string, value: number, unit: string, goal?: Figure['goal']): void {
  const figure = figures.get(what) ?? { what, unit, values: [], ...(goal && { goal }) };
  figures.set(what, figure);
  figure.values.push(value);
  console.error(`${what}: ${value.toFixed(1)} ${unit}`);
}
