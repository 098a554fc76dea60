/** Measures an ensemble's throughput, latency, memory and failover time. */
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuTimeMs, stolenShareFromNow } from '../load/cpu-time.ts';
import { median } from '../load/histogram.ts';
import type { Comparison, Goal } from './comparison.ts';
import type { Contender } from './contenders/contender.ts';
import { waitForLeader } from './contenders/four-letter-words.ts';
import { measureOutage } from './failover.ts';
import { drive } from './load/drive.ts';
import { type Load, type LoadName, loads } from './load/loads.ts';
import { residentBytes, withDescendants } from './process-tree.ts';

/** Performance goals relative to ZooKeeper, set high enough to justify a migration. */
const goals: Readonly<Partial<Record<LoadName, { rate?: Goal; p50?: Goal; p99?: Goal }>>> = {
  set: { rate: { ratioAtLeast: 8 }, p99: { ratioAtMost: 0.25 } },
  create: { rate: { ratioAtLeast: 4 } },
  get: { rate: { ratioAtLeast: 10 } },
  mixed: { rate: { ratioAtLeast: 8 } },
  'java-set': { rate: { ratioAtLeast: 1.5 } },
  'one-set': { p50: { ratioAtMost: 1 } },
  'one-get': { p50: { ratioAtMost: 1 } },
  'set-1k': { rate: { ratioAtLeast: 3 } },
};

const MIB = 2 ** 20;
/** Within this time a coord notices the end of a burst and starts the snapshot that it deferred. */
const IDLE_MS = 3500;
const IDLE_CPU_SHARE_MAX = 0.1;
const IDLE_CHECKS_MAX = 20;

export interface MeasureOptions {
  readonly seconds: number;
  figure(figure: Omit<Comparison, 'values'>, value: number): void;
  progress(line: string): void;
}

/** Runs each load once without measuring it, so that the JIT compilers have seen it. */
export async function warmUp(
  contender: Contender,
  names: readonly LoadName[],
  seconds: number,
): Promise<void> {
  // The servers run the same code whichever generator sends a request.
  for (const name of names)
    await drive(
      contender.servers,
      { ...loads[name], client: 'batched' },
      { seconds, readServerCpuMs: () => 0 },
    );
}

/** Waits for deferred snapshots and garbage collection, so that they do not slow the next load. */
export async function waitUntilIdle(contenders: readonly Contender[]): Promise<void> {
  const readTotalMs = () => contenders.reduce((sum, contender) => sum + readCpuMs(contender), 0);
  for (let checks = 0; checks < IDLE_CHECKS_MAX; checks++) {
    const beforeMs = readTotalMs();
    await sleep(IDLE_MS);
    if (readTotalMs() - beforeMs <= IDLE_CPU_SHARE_MAX * IDLE_MS) return;
  }
  console.error('the servers did not become idle; the next load competes with their work');
}

export function readCpuMs(contender: Contender): number {
  return cpuTimeMs(withDescendants([...contender.serverPids(), ...contender.helperPids()]));
}

/**
 * Measures one round of one load. Every round counts: none is repeated or dropped. `round` selects
 * the first server, so that a load with a single connection visits each server in turn. Returns the
 * requests per second.
 */
export async function measureLoad(
  contender: Contender,
  name: LoadName,
  round: number,
  options: MeasureOptions,
): Promise<number> {
  const load: Load = loads[name];
  const goal = goals[name] ?? {};
  const { seconds } = options;
  const first = round % contender.servers.length;
  const servers = [...contender.servers.slice(first), ...contender.servers.slice(0, first)];
  const readStolenShare = stolenShareFromNow();
  const result = await drive(servers, load, {
    seconds,
    readServerCpuMs: () => readCpuMs(contender),
  });
  const stolenPercent = 100 * readStolenShare();
  const toUsPerRequest = (cpuMs: number) => (cpuMs * 1000) / (result.perSecond * seconds);
  options.progress(
    `${load.title}: ${Math.round(result.perSecond)}/s, p50 ${result.p50Ms.toFixed(2)} ms, p99 ${result.p99Ms.toFixed(2)} ms, ${result.errors} errors`,
  );
  const report = (suffix: string, unit: string, value: number, goal?: Goal) =>
    options.figure({ what: `${load.title}${suffix}`, unit, goal }, value);
  report('', '/s', result.perSecond, goal.rate);
  if (contender.serverPids().length > 0)
    report(': server cpu per request', 'µs', toUsPerRequest(result.serverCpuMs));
  report(': client cpu per request', 'µs', toUsPerRequest(result.clientCpuMs));
  report(': worst second', '/s', result.worstSecond);
  report(': p50', 'ms', result.p50Ms, goal.p50);
  report(': p99', 'ms', result.p99Ms, goal.p99);
  report(': p99.9', 'ms', result.p999Ms);
  report(': cpu stolen by the hypervisor', '%', stolenPercent);
  report(': errors', '', result.errors);
  return result.perSecond;
}

export function measureMemory(contender: Contender, options: MeasureOptions): void {
  const servers = contender.serverPids();
  if (servers.length === 0) return;
  const each = servers.map((pid) => residentBytes(withDescendants([pid])) / MIB);
  const figure = { what: 'resident memory of one server after the run', unit: 'MiB' };
  options.figure({ ...figure, goal: { ratioAtMost: 0.5 } }, median(each));
  const helpers = residentBytes(withDescendants(contender.helperPids())) / MIB;
  options.figure({ what: 'resident memory of shared processes (NATS)', unit: 'MiB' }, helpers);
}

/** Kills and restarts the leader. Must run after all other measurements. */
export async function measureFailover(
  contender: Contender,
  options: MeasureOptions,
): Promise<void> {
  // A server killed in the previous round may still be loading a large tree.
  await waitForLeader(contender.servers);
  const leader = await contender.leader();
  const { longestSeconds: seconds } = await measureOutage(contender, leader);
  contender.restart(leader);
  options.progress(`leader killed, ${seconds.toFixed(2)} s without a write`);
  const figure = { what: 'leader killed: longest time without a write', unit: 's' };
  options.figure({ ...figure, goal: { atMost: 0.5 } }, seconds);
}
