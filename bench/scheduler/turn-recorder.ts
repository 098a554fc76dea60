/**
 * Measures the turns of all actors in this process, in cpu time. The process also holds the virtual
 * quorum and agents, so its garbage collections are longer than a master's, and are shown separately.
 */
import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import { Host } from '#actors/core/host.ts';
import { threadCpuMs } from '../load/cpu-time.ts';

/** One read from a socket returns a limited number of messages, and a turn follows. */
const MESSAGES_PER_TURN = 1000;
/** Shorter parts of a turn are not searched for collections. */
const LONG_PART_MS = 10;

interface Turn {
  cpuMs: number;
  inputs: number;
  readonly longParts: { cpuMs: number; fromMs: number; toMs: number }[];
}

const createTurn = (): Turn => ({ cpuMs: 0, inputs: 0, longParts: [] });
let turn = createTurn();
let partSinceMs: number | undefined;
let recorded: Turn[] = [];
const operations: { title: string; turns: Turn[] }[] = [];
const collections: PerformanceEntry[] = [];
new PerformanceObserver((list) => collections.push(...list.getEntries())).observe({ type: 'gc' });

for (const method of ['drain', 'turn']) {
  const prototype = Host.prototype as unknown as Record<string, (this: unknown) => void>;
  const original = prototype[method]!;
  prototype[method] = function measure() {
    if (partSinceMs !== undefined) return original.call(this);
    const fromMs = performance.now();
    partSinceMs = threadCpuMs();
    original.call(this);
    const cpuMs = threadCpuMs() - partSinceMs;
    partSinceMs = undefined;
    turn.cpuMs += cpuMs;
    if (cpuMs > LONG_PART_MS) turn.longParts.push({ cpuMs, fromMs, toMs: performance.now() });
    if (method !== 'turn' && ++turn.inputs < MESSAGES_PER_TURN) return;
    if (turn.cpuMs > 1) recorded.push(turn);
    turn = createTurn();
  };
}

/** Returns the cpu time of the turn that is running, or 0 between turns. */
export function getTurnMs(): number {
  return partSinceMs === undefined ? 0 : turn.cpuMs + threadCpuMs() - partSinceMs;
}

export function recordTurns(title: string, operation: () => void): void {
  recorded = [];
  operation();
  operations.push({ title, turns: recorded.splice(0) });
}

/** Prints the longest turn of each operation since the last call. */
export async function printLongestTurns(): Promise<void> {
  // Node reports collections only from the event loop.
  await pause(100);
  console.log('  own work  with collections');
  for (const { title, turns } of operations.splice(0)) {
    const format = (getMs: (one: Turn) => number) =>
      `${turns.reduce((most, one) => Math.max(most, getMs(one)), 0).toFixed(0)} ms`.padStart(10);
    console.log(`${format(getOwnMs)}${format(({ cpuMs }) => cpuMs)}  ${title}`);
  }
}

function getOwnMs({ cpuMs, longParts }: Turn): number {
  let ownMs = cpuMs;
  for (const { fromMs, toMs, cpuMs: partMs } of longParts)
    for (const { startTime, duration } of collections)
      if (fromMs <= startTime && startTime < toMs) ownMs -= (partMs * duration) / (toMs - fromMs);
  return ownMs;
}
