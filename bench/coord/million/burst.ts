/**
 * `npm run bench -- burst`: a coord's resident memory when idle, with a burst of znodes, and when
 * idle again after they have been deleted. Each round has a new coord.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { pause, requestJson, startCluster } from '#tests/cluster/harness.ts';
import { readOptions } from '../../options.ts';
import { printFigures } from '../../report.ts';

const PER_MULTI = 500;
/** A coord collects its garbage after at most a minute without work. */
const IDLE_MS = { before: 30_000, after: 100_000 };
const options = readOptions({
  rounds: { type: 'string', default: '3' },
  znodes: { type: 'string', default: '500000' },
  bytes: { type: 'string', default: '200' },
});

async function measureRound() {
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 0 });
  try {
    const client = await cluster.client();
    const status = `/proc/${cluster.pidOf('coord-1')}/status`;
    const readMiB = () => Number(/VmRSS:\s+(\d+)/.exec(readFileSync(status, 'utf8'))![1]) / 1024;
    const writeAll = async (operation: object) => {
      for (let first = 0; first < Number(options.znodes); first += PER_MULTI) {
        const operations = Array.from({ length: PER_MULTI }, (_, at) => ({
          ...operation,
          path: `/burst-${first + at}`,
        }));
        assert.ifError((await requestJson(client, 'mz.znode.multi', { operations })).error);
      }
    };
    const before = await pause(IDLE_MS.before).then(readMiB);
    await writeAll({ op: 'create', data: 'x'.repeat(Number(options.bytes)) });
    const full = readMiB();
    await writeAll({ op: 'delete' });
    return { before, full, after: await pause(IDLE_MS.after).then(readMiB) };
  } finally {
    await cluster.stop();
  }
}

const rounds: Awaited<ReturnType<typeof measureRound>>[] = [];
while (rounds.length < Number(options.rounds)) rounds.push(await measureRound());
const ratios = rounds.map(({ before, after }) => after / before);
printFigures(
  [
    ...(['before', 'full', 'after'] as const).map((what) => ({
      what,
      unit: 'MiB',
      values: rounds.map((round) => round[what]),
    })),
    { what: 'after ÷ before', unit: '×', values: ratios, goal: { atMost: 1.5 } },
  ],
  false,
);
