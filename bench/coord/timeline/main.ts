/**
 * `npm run bench -- timeline --out FILE.svg [--against zookeeper]`: charts sets per second over a
 * minute in which servers are killed and paused, and prints the longest outage.
 */
import { writeFileSync } from 'node:fs';
import { readOptions } from '../../options.ts';
import { startOurs } from '../contenders/ours.ts';
import { startZookeeper } from '../contenders/zookeeper.ts';
import { loads } from '../load/loads.ts';
import { createZnodes } from '../load/requests.ts';
import { chart, type Line } from './chart.ts';
import { injectAll, TIMELINE_SECONDS } from './faults.ts';
import { STEP_MS, Throughput } from './throughput.ts';

const values = readOptions({ out: { type: 'string' }, against: { type: 'string' } });
if (values.out === undefined || ![undefined, 'zookeeper'].includes(values.against)) {
  console.error('usage: npm run bench -- timeline --out FILE.svg [--against zookeeper]');
  process.exit(2);
}

const lines: Line[] = [];
for (const start of values.against === undefined ? [startOurs] : [startZookeeper, startOurs]) {
  const contender = await start();
  try {
    // Before the faults begin, because creating them does not survive the loss of a server.
    await createZnodes(contender.servers, loads.set);
    const throughput = new Throughput(contender.servers, TIMELINE_SECONDS);
    const report = (fault: string) => console.error(`${contender.name}: ${fault}`);
    await Promise.all([throughput.run(), injectAll(contender, report)]);
    lines.push({ name: contender.name, steps: throughput.steps });
    const median = [...throughput.steps].sort((a, b) => a - b)[throughput.steps.length >> 1] ?? 0;
    console.log(
      `${contender.name}: median ${Math.round((median * 1000) / STEP_MS)} sets/s, ` +
        `longest without a success ${(longestRunOfZeros(throughput.steps) * STEP_MS) / 1000} s`,
    );
  } finally {
    await contender.stop();
  }
}
writeFileSync(
  values.out,
  chart(lines, 'Throughput while servers are killed and paused (12 clients, 64 outstanding each)'),
);
process.exit(0);

function longestRunOfZeros(steps: readonly number[]): number {
  let longest = 0;
  let run = 0;
  for (const count of steps) {
    run = count === 0 ? run + 1 : 0;
    longest = Math.max(longest, run);
  }
  return longest;
}
