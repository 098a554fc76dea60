/**
 * `npm test -- histories`: the long form of tests/cluster/linearizability.system.test.ts. Exits with 1
 * on a violation.
 */
import { parseArgs } from 'node:util';
import { startCluster } from '../cluster/harness.ts';
import { runHistories } from './run/run.ts';
import { formatSummary } from './run/summary.ts';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    seed: { type: 'string', default: String(Math.floor(Math.random() * 1e9)) },
    help: { type: 'boolean', short: 'h', default: false },
  },
});
if (values.help) {
  console.log('usage: npm test -- histories [--seconds N] [--seed S]');
  process.exit(0);
}
const seconds = Number(values.seconds);
if (!(seconds > 0)) throw new RangeError('--seconds must be a positive number');

console.log(`seed ${values.seed}`);
let isExiting = false;
const cluster = await startCluster({ masters: 1, agents: 0, relays: true });
// A client's assertion can fail in a connection callback.
process.on('uncaughtException', (error) => {
  console.error(error);
  void exit(1);
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => void exit(130));
const record = await runHistories({
  cluster,
  seed: values.seed,
  seconds,
  onChecked: ({ number, operations }, { violations }) =>
    console.log(
      `round ${number}: ${operations.length} operations, ${violations.length} violations`,
    ),
});
console.log(formatSummary(record).join('\n'));
await exit(record.violations.length === 0 ? 0 : 1);

/** Stops the cluster and exits. Repeated calls, as from a second signal, have no effect. */
async function exit(code: number): Promise<void> {
  if (isExiting) return;
  isExiting = true;
  await cluster.stop();
  process.exit(code);
}
