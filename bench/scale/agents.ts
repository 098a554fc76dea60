/**
 * `npm run bench -- agents`: many real agents on this host, each with one cpu to offer. Measures
 * their idle cost, an array across all of them, and a failover with a task on each.
 */
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { pause } from '#tests/cluster/harness.ts';
import { readUsage } from '../idle/process-usage.ts';
import { readOptions } from '../options.ts';
import type { Figure } from '../report.ts';
import { type MeasuredCluster, readLines, waitFor } from './measured-cluster.ts';
import { compareReleases, releaseOptions } from './releases.ts';

const options = readOptions({
  agents: { type: 'string', default: '200' },
  /** The elements of the array. With 0, only the idle cost is measured. */
  elements: { type: 'string', default: '1000' },
  'idle-seconds': { type: 'string', default: '25' },
  ...releaseOptions,
});
const agentCount = Number(options.agents);
const elements = Number(options.elements);

/** For the work that follows a start: compiling, collecting garbage, and a scan of the standby. */
const SETTLE_MS = 45_000;
const SERVERS = { NATS: /^nats/, coords: /^coord-/, masters: /^master-/ };

await compareReleases(options, async (cluster) => {
  const agentPids = await startAgents(cluster);
  await pause(SETTLE_MS);
  const figures = await measureIdle(cluster, agentPids);
  if (elements === 0) return figures;
  figures.push(...(await measureArray(cluster)), ...(await measureFailover(cluster)));
  return [
    ...figures,
    // The first election and the one after the kill are expected.
    single('other changes of the leading master', cluster.countLeaderships() - 2),
    single('changes of the leading coord', cluster.countLogged('coord-*', 'leading') - 1),
    single('agents found unreachable', cluster.countLogged('master-*', 'agent is unreachable')),
    single('expired sessions', cluster.countLogged('coord-*', 'session expired')),
  ];
});
process.exit(0);

function single(what: string, value: number, unit = ''): Figure {
  return { what, values: [value], unit };
}

/** `mesozoo up` runs at most 100 agents, so the others are copies of its first. Returns all pids. */
async function startAgents(cluster: MeasuredCluster): Promise<number[]> {
  const pids = cluster.listPids(/^agent-/);
  const starting: string[] = [];
  for (let number = 2; number <= agentCount; number++) {
    const name = `agent-${number}`;
    const startedFile = join(cluster.release.directory, `${name}.started`);
    const copy = cluster.startCopy('agent-1', name, [
      ...['--name', name, '--hostname', name, '--data', join(cluster.release.directory, name)],
      ...['--cpus', '1', '--mem', '256', '--http', 'off', '--started-file', startedFile],
    ]);
    pids.push(copy.pid!);
    // Agents that all start at once on one host would keep the servers from running.
    if (starting.push(startedFile) <= 2 * availableParallelism()) continue;
    const oldest = starting.shift()!;
    await waitFor(oldest, () => existsSync(oldest), 20);
  }
  await waitForAgents(cluster);
  return pids;
}

async function waitForAgents(cluster: MeasuredCluster): Promise<void> {
  await waitFor('all agents', async () => {
    const { agents } = await cluster.readState();
    return agents.filter(({ state }) => state === 'active').length === agentCount;
  });
}

function sumUsage(pids: readonly number[], field: 'cpuMs' | 'pssMiB'): number {
  return pids.reduce((sum, pid) => sum + (readUsage(pid)?.[field] ?? 0), 0);
}

/** Returns a function that reports the processes' share of a core since this call, in percent. */
function startCpuMeter(pids: readonly number[]): () => number {
  const [cpuMs, startedMs] = [sumUsage(pids, 'cpuMs'), performance.now()];
  return () => {
    const elapsedMs = performance.now() - startedMs;
    return (100 * (sumUsage(pids, 'cpuMs') - cpuMs)) / elapsedMs;
  };
}

async function measureIdle(cluster: MeasuredCluster, agentPids: number[]): Promise<Figure[]> {
  const servers = Object.values(SERVERS).map((names) => cluster.listPids(names));
  const readAgents = startCpuMeter(agentPids);
  const meters = servers.map(startCpuMeter);
  await pause(Number(options['idle-seconds']) * 1000);
  const shares = meters.map((read) => read());
  const total = shares.reduce((sum, share) => sum + share);
  return [
    single('idle: cpu of the servers', total, '% of a core'),
    ...Object.keys(SERVERS).map((name, index) => single(`  ${name}`, shares[index]!, '%')),
    single('idle: cpu of an agent', readAgents() / agentCount, '% of a core'),
    single('idle: memory of the servers', sumUsage(servers.flat(), 'pssMiB'), 'MiB'),
    single('idle: memory of an agent', sumUsage(agentPids, 'pssMiB') / agentCount, 'MiB'),
  ];
}

/** Each element appends its index to the returned file, and then runs `rest`. */
async function submitArray(cluster: MeasuredCluster, name: string, count: number, rest: string) {
  const file = join(cluster.release.directory, name);
  await cluster.ask('task.submit', {
    name,
    idempotencyKey: name,
    command: `echo $MESOZOO_INDEX >> ${file}; ${rest}`,
    // More than half of a copy's cpu, but with room for the task that measures the failover.
    resources: { cpus: 0.9, mem: 64 },
    array: { indices: `1-${count}` },
  });
  await waitFor(`the elements of ${name}`, () => new Set(readLines(file)).size === count);
  return file;
}

function countDuplicates(file: string): number {
  const indices = readLines(file);
  return indices.length - new Set(indices).size;
}

async function measureArray(cluster: MeasuredCluster): Promise<Figure[]> {
  const readServers = startCpuMeter(cluster.listPids(/^(nats|coord|master)/));
  const startedMs = performance.now();
  const file = await submitArray(cluster, 'array', elements, 'true');
  await waitFor('the end of the array', async () => {
    const { agents } = await cluster.readState();
    return agents.every(({ attempts }) => attempts === 0);
  });
  const seconds = (performance.now() - startedMs) / 1000;
  return [
    single(`array of ${elements}`, seconds, 's'),
    single('  cpu time of the servers', (readServers() / 100) * seconds, 's'),
    single('  elements that ran twice', countDuplicates(file)),
  ];
}

async function measureFailover(cluster: MeasuredCluster): Promise<Figure[]> {
  // The supervisor's agent offers all cpus of this host.
  const { agents } = await cluster.readState();
  const count = agents.reduce((sum, { total }) => sum + Math.floor(total.cpus / 0.9), 0);
  const file = await submitArray(cluster, 'lasting', count, 'exec sleep 3600');
  await cluster.waitForCandidates(2);
  await pause(SETTLE_MS);
  const readServers = startCpuMeter(cluster.listPids(/^(nats|coord|master)/));
  await pause(Number(options['idle-seconds']) * 1000);
  const share = readServers();
  const leader = await cluster.findLeaderPid();
  const killedMs = performance.now();
  const nextStart = await cluster.measureNextStart(() => process.kill(leader, 'SIGKILL'));
  await waitForAgents(cluster);
  const allBack = (performance.now() - killedMs) / 1000;
  const running = (await cluster.readState()).agents.reduce((sum, one) => sum + one.attempts, 0);
  return [
    single('a task on each agent: cpu of the servers', share, '% of a core'),
    single('kill -9 of the leader: the next task starts', nextStart, 's'),
    single('  all agents are registered again', allBack, 's'),
    single('  tasks that were lost', Math.max(0, count - running)),
    single('  tasks that ran twice', countDuplicates(file)),
  ];
}
