/**
 * `npm run fuzz [-- --minutes N FILE…]`: runs the long form of the fuzz tests in rounds, each with a
 * new seed. Ends after the round in which the time is up, or a test fails.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';

/** Parts of the paths of the tests in README.md. */
const TESTS = [
  ...['tests/fuzz/', '/fuzz.', '/fuzz-requests', 'scheduler/mutations', 'hostile-agent.test'],
  ...['/message-table', 'codec.test', 'supervisor/migration/', 'join/server'],
];

const { values, positionals } = parseArgs({
  options: { minutes: { type: 'string', default: '10' } },
  allowPositionals: true,
});
const durationMs = Number(values.minutes) * 60_000;
if (!(durationMs > 0)) {
  console.error('usage: npm run fuzz [-- --minutes N FILE…]');
  process.exit(2);
}
const files = positionals.length > 0 ? positionals : TESTS;
let rounds = 0;
do {
  const seed = String(randomInt(2 ** 31));
  const { status } = spawnSync(
    'vitest',
    ['run', '--reporter=dot', '--testTimeout=1800000', ...files],
    {
      stdio: 'inherit',
      env: { ...process.env, MESOZOO_TEST_LONG: '1', PROPERTY_SEED: seed },
    },
  );
  if (status !== 0) {
    console.log(`To reproduce: MESOZOO_TEST_LONG=1 PROPERTY_SEED=${seed} npx vitest run FILE`);
    process.exit(1);
  }
  rounds += 1;
} while (performance.now() < durationMs);
console.log(`${rounds} rounds passed`);
