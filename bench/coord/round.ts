/** What is measured of an ensemble. */
import { pause } from '../../tests/cluster/harness.ts';
import { cpuTimeMs, stolenShareFromNow } from '../load/cpu-time.ts';
import { median } from '../load/histogram.ts';
import type { Comparison, Goal } from './comparison.ts';
import { longestWithoutWrite } from './failover.ts';
import { untilLed } from './four-letters.ts';
import { drive } from './load/drive.ts';
import { type Load, type LoadName, loads } from './load/loads.ts';
import { residentBytes, withDescendants } from './process-tree.ts';
import type { Rival } from './rivals/rival.ts';

/** What ours has to be, for the sake of which anyone would change. */
const goals: Readonly<Record<LoadName, { rate?: Goal; p50?: Goal; p99?: Goal }>> = {
  set: { rate: { ratioAtLeast: 8 }, p99: { ratioAtMost: 0.25 } },
  create: { rate: { ratioAtLeast: 4 } },
  get: { rate: { ratioAtLeast: 10 } },
  mixed: { rate: { ratioAtLeast: 8 } },
  'one-set': { p50: { ratioAtMost: 1 } },
  'one-get': { p50: { ratioAtMost: 1 } },
  'set-1k': { rate: { ratioAtLeast: 3 } },
};
const MIB = 2 ** 20;
/** A coord knows within so long that a rush is over, and begins the snapshot that it has put off. */
const REST_MS = 3500;
const REST_CPU_SHARE_MAX = 0.1;
const REST_LOOKS_MAX = 20;
const TRIES_MAX = 4;

export interface MeasureOptions {
  readonly seconds: number;
  figure(figure: Omit<Comparison, 'values'>, value: number): void;
  progress(line: string): void;
}

/** Until the compilers have seen all of it: Java's need a good while. */
export async function warmUp(
  rival: Rival,
  names: readonly LoadName[],
  seconds: number,
): Promise<void> {
  for (const name of names) await drive(rival.servers, loads[name], { seconds, cpuMs: () => 0 });
}

/** What one of them has left to do after its load, a snapshot or a collection, must not count against the other. */
export async function untilAtRest(rivals: readonly Rival[]): Promise<void> {
  const cpuMs = () => rivals.reduce((sum, rival) => sum + cpuMsOf(rival), 0);
  for (let looks = 0; looks < REST_LOOKS_MAX; looks++) {
    const beforeMs = cpuMs();
    await pause(REST_MS);
    if (cpuMs() - beforeMs <= REST_CPU_SHARE_MAX * REST_MS) return;
  }
  console.error('the servers do not come to rest: what follows is measured beside their work');
}

function cpuMsOf(rival: Rival): number {
  return cpuTimeMs(withDescendants([...rival.serverPids(), ...rival.helperPids()]));
}

export interface LoadOptions extends MeasureOptions {
  /** Which of the servers has the first connection; a single one so is with another server each time. */
  readonly first: number;
  /** Of processor time, by the host of a virtual machine: with more a load is run again. */
  readonly stolenPercentMax: number;
  readonly untilAtRest: () => Promise<void>;
}

/** The first try in which the host was quiet enough, or that in which it was quietest; never chosen by its result. Errors are of all. */
async function driveWhenQuiet(rival: Rival, load: Load, options: LoadOptions) {
  const { seconds, first, stolenPercentMax } = options;
  const at = first % rival.servers.length;
  const servers = [...rival.servers.slice(at), ...rival.servers.slice(0, at)];
  const tryOnce = async () => {
    await options.untilAtRest();
    const stolenShare = stolenShareFromNow();
    const driven = await drive(servers, load, { seconds, cpuMs: () => cpuMsOf(rival) });
    return { driven, stolenPercent: 100 * stolenShare() };
  };
  let quietest = await tryOnce();
  let { errors } = quietest.driven;
  for (let tries = 1; tries < TRIES_MAX && quietest.stolenPercent > stolenPercentMax; tries++) {
    options.progress(
      `${load.title}: ${quietest.stolenPercent.toFixed(0)} % stolen at best, once more`,
    );
    const next = await tryOnce();
    errors += next.driven.errors;
    if (next.stolenPercent < quietest.stolenPercent) quietest = next;
  }
  return { ...quietest, driven: { ...quietest.driven, errors } };
}

export async function measureLoad(
  rival: Rival,
  name: LoadName,
  options: LoadOptions,
): Promise<void> {
  const load: Load = loads[name];
  const { title } = load;
  const goal = goals[name];
  const { seconds } = options;
  const { driven, stolenPercent } = await driveWhenQuiet(rival, load, options);
  const eachUs = (driven.cpuMs * 1000) / (driven.perSecond * seconds);
  const errors = driven.errors > 0 ? `, ${driven.errors} ERRORS` : '';
  options.progress(
    `${title}: ${Math.round(driven.perSecond)}/s, ${eachUs.toFixed(1)} µs of processor time each, p50 ${driven.p50Ms.toFixed(2)} ms, p99 ${driven.p99Ms.toFixed(2)} ms, ${stolenPercent.toFixed(0)} % stolen${errors}`,
  );
  const figure = (what: string, unit: string, value: number, wanted?: Goal) =>
    options.figure(
      { what: `${title}${what}`, unit, ...(wanted !== undefined && { goal: wanted }) },
      value,
    );
  figure('', '/s', driven.perSecond, goal.rate);
  if (rival.serverPids().length > 0)
    figure(': processor time of all servers for each', 'µs', eachUs);
  figure(': worst second', '/s', driven.worstSecond);
  figure(': p50', 'ms', driven.p50Ms, goal.p50);
  figure(': p99', 'ms', driven.p99Ms, goal.p99);
  figure(': p99.9', 'ms', driven.p999Ms);
  figure(': processor time that the host has stolen', '%', stolenPercent);
  figure(': errors', '', driven.errors);
}

export function measureMemory(rival: Rival, options: MeasureOptions): void {
  const servers = rival.serverPids();
  if (servers.length === 0) return;
  const each = servers.map((pid) => residentBytes(withDescendants([pid])) / MIB);
  const figure = { what: 'resident memory of one server after the run', unit: 'MiB' };
  options.figure({ ...figure, goal: { ratioAtMost: 0.5 } }, median(each));
  const helpers = residentBytes(withDescendants(rival.helperPids())) / MIB;
  options.figure({ what: 'resident memory of what they share', unit: 'MiB' }, helpers);
}

/** Kills the leader, and starts it again: when all else is measured. */
export async function measureFailover(rival: Rival, options: MeasureOptions): Promise<void> {
  // Who was killed before takes a while to read a large tree.
  await untilLed(rival.servers);
  const leader = await rival.leader();
  const seconds = await longestWithoutWrite(rival, leader);
  rival.revive(leader);
  options.progress(`leader killed, ${seconds.toFixed(2)} s without a write`);
  const figure = { what: 'leader killed: longest time without a write', unit: 's' };
  options.figure({ ...figure, goal: { atMost: 0.5 } }, seconds);
}
