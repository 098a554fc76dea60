/**
 * `npm run bench -- sessions` opens idle sessions on three coords and on three ZooKeeper servers,
 * until one is refused or `--sessions` are open. It holds them for two of their timeouts, while one
 * more client writes. Each round starts a new ensemble.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Histogram } from '../../load/histogram.ts';
import { readOptions } from '../../options.ts';
import { Comparisons, printComparisons } from '../comparison.ts';
import type { Contender } from '../contenders/contender.ts';
import { startOurs } from '../contenders/ours.ts';
import { startZookeeper } from '../contenders/zookeeper.ts';
import { openConnection, SESSION_TIMEOUT_MS, type Server } from '../load/connection.ts';
import { setTemplate } from '../load/frames.ts';
import { type MeasureOptions, measureMemory, readCpuMs } from '../round.ts';
import type { HolderOrder } from './holder.ts';

const SESSIONS_PER_HOLDER = 10_000;
const HOLD_MS = 2 * SESSION_TIMEOUT_MS;
const WRITE_PAUSE_MS = 20;

const values = readOptions({
  rounds: { type: 'string', default: '3' },
  sessions: { type: 'string', default: '54000' },
});
const [rounds, sessions] = [Number(values.rounds), Number(values.sessions)];
if (![rounds, sessions].every((count) => Number.isInteger(count) && count >= 1)) {
  console.error('usage: npm run bench -- sessions [--rounds N] [--sessions N]');
  process.exit(2);
}

const comparisons = new Comparisons();
for (let round = 1; round <= rounds; round++)
  for (const start of [startZookeeper, startOurs]) {
    const contender = await start();
    const holders: ChildProcess[] = [];
    try {
      await measure(contender, holders);
    } finally {
      for (const holder of holders) holder.kill();
      await contender.stop();
    }
  }
printComparisons(comparisons.all, 'ours');
process.exit(0);

/** Adds the processes that it starts to `holders`. */
async function measure(contender: Contender, holders: ChildProcess[]): Promise<void> {
  const { name, servers } = contender;
  const progress = (line: string) => console.error(`${name}: ${line}`);
  const figure: MeasureOptions['figure'] = (what, value) => comparisons.add(name, what, value);
  // A full table would refuse the writer's session later.
  const writer = await startWriter(servers[0]!);

  const startMs = performance.now();
  let opened = 0;
  while (opened < sessions && opened === holders.length * SESSIONS_PER_HOLDER) {
    const holder = fork(join(import.meta.dirname, 'holder.ts'));
    holders.push(holder);
    const count = Math.min(SESSIONS_PER_HOLDER, sessions - opened);
    opened += await ask(holder, { servers, first: opened, count });
    progress(`${opened} sessions`);
  }
  const openingSeconds = (performance.now() - startMs) / 1000;

  const beforeMs = readCpuMs(contender);
  const latencies = await writer.measure(HOLD_MS);
  const cpuShare = (readCpuMs(contender) - beforeMs) / HOLD_MS;
  let held = 0;
  for (const holder of holders) held += await ask(holder, { servers, first: 0, count: 0 });

  figure({ what: `sessions held, of ${sessions} tried`, unit: '' }, held);
  figure({ what: 'sessions lost', unit: '' }, opened - held);
  figure({ what: 'sessions opened', unit: '/s' }, opened / openingSeconds);
  figure({ what: 'cpu time of the servers, of a core', unit: '%' }, 100 * cpuShare);
  figure({ what: 'a write meanwhile: p50', unit: 'ms' }, latencies.percentile(0.5));
  figure({ what: 'a write meanwhile: p99', unit: 'ms' }, latencies.percentile(0.99));
  measureMemory(contender, { seconds: HOLD_MS / 1000, figure, progress });
}

async function ask(holder: ChildProcess, order: HolderOrder): Promise<number> {
  holder.send(order);
  const [connected] = await once(holder, 'message');
  return connected as number;
}

async function startWriter(server: Server) {
  const connection = await openConnection(server);
  const pings = setInterval(() => connection.ping(), SESSION_TIMEOUT_MS / 3);
  const write = setTemplate('/', Buffer.alloc(128));
  return {
    /** Also closes the connection. */
    async measure(durationMs: number): Promise<Histogram> {
      const latencies = new Histogram();
      for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
        const sentMs = performance.now();
        const error = await connection.request(write, SESSION_TIMEOUT_MS);
        if (error !== 0) throw new Error(`a write beside the sessions failed with error ${error}`);
        latencies.add(performance.now() - sentMs);
        await sleep(WRITE_PAUSE_MS);
      }
      clearInterval(pings);
      connection.close();
      return latencies;
    },
  };
}
