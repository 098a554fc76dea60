/**
 * `npm run bench -- coord-faults` kills the leader of three coords and of three ZooKeeper servers,
 * on this host's disk and with syncs of 0.7 s, and lets many sessions expire at once. Both ensembles
 * run throughout, and are measured in turn. It needs gcc and Maven.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readOptions } from '../../options.ts';
import { Comparisons, printComparisons } from '../comparison.ts';
import type { Contender } from '../contenders/contender.ts';
import { waitForLeader } from '../contenders/four-letter-words.ts';
import { startOurs } from '../contenders/ours.ts';
import { startZookeeper } from '../contenders/zookeeper.ts';
import { measureOutage } from '../failover.ts';
import { waitUntilIdle } from '../round.ts';
import { measureMassExpiry } from './mass-expiry.ts';

/** Longer than any write on the slow disks of a working ensemble. */
const SLOW_REPLY_WAIT_MS = 5000;

const cases: Record<string, (contender: Contender) => Promise<void>> = {
  async 'fast-disks'(contender) {
    const leader = await contender.leader();
    const { longestSeconds } = await measureOutage(contender, leader);
    contender.restart(leader);
    report(contender, 'leader killed: longest pause of writes', longestSeconds * 1000, 0.25);
  },
  async 'slow-disks'(contender) {
    const leader = await contender.leader();
    writeFileSync(env.SLOW_SYNC_FILE, '');
    const { resumedSeconds } = await measureOutage(contender, leader, SLOW_REPLY_WAIT_MS);
    rmSync(env.SLOW_SYNC_FILE);
    contender.restart(leader);
    report(contender, 'leader killed, syncs of 0.7 s: next write', resumedSeconds * 1000, 1);
  },
  async expiry(contender) {
    const { longestWriteMs, longestReadMs, removalMs } = await measureMassExpiry(contender.servers);
    report(contender, '300,000 ephemerals expire: longest write', longestWriteMs, 1);
    report(contender, '300,000 ephemerals expire: longest read', longestReadMs);
    report(contender, '300,000 ephemerals expire: all are gone after', removalMs);
  },
};

const allNames = Object.keys(cases).join(',');
const values = readOptions({
  rounds: { type: 'string', default: '5' },
  cases: { type: 'string', default: allNames },
});
const rounds = Number(values.rounds);
const names = values.cases.split(',');
if (!Number.isInteger(rounds) || rounds < 1 || !names.every((name) => name in cases)) {
  console.error(`usage: npm run bench -- coord-faults [--rounds N] [--cases ${allNames}]`);
  process.exit(2);
}

const directory = mkdtempSync(join(tmpdir(), 'bench-faults-'));
const env = { LD_PRELOAD: join(directory, 'sync.so'), SLOW_SYNC_FILE: join(directory, 'slow') };
const comparisons = new Comparisons();
const contenders: Contender[] = [];

function report({ name }: Contender, what: string, ms: number, ratioAtMost?: number): void {
  console.error(`${name}: ${what}: ${ms.toFixed(0)} ms`);
  const goal = ratioAtMost === undefined ? undefined : { ratioAtMost };
  comparisons.add(name, { what, unit: 'ms', goal }, ms);
}

try {
  const source = join(import.meta.dirname, 'slow-sync.c');
  execFileSync('gcc', ['-shared', '-fPIC', '-o', env.LD_PRELOAD, source]);
  contenders.push(await startZookeeper(env));
  contenders.push(await startOurs(env));
  for (const name of names)
    for (let round = 1; round <= rounds; round++)
      for (const contender of contenders) {
        await waitForLeader(contender.servers);
        await waitUntilIdle(contenders);
        await cases[name]!(contender);
      }
} finally {
  rmSync(directory, { recursive: true });
  for (const contender of contenders) await contender.stop();
}
printComparisons(comparisons.all, 'ours');
process.exit(0);
