/**
 * `npm test -- properties [ROUNDS]`: runs all property tests repeatedly, with a new seed in each
 * round.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { globSync, readFileSync } from 'node:fs';

const rounds = Number(process.argv[2] ?? 10);
if (!Number.isInteger(rounds) || rounds < 1) {
  console.error('usage: npm test -- properties [ROUNDS]');
  process.exit(2);
}
const files = globSync('**/*.test.ts', { exclude: ['node_modules'] }).filter(
  (path) =>
    // The policies' property tests are in a suite that they share.
    path.includes('/policies/') || readFileSync(path, 'utf8').includes("'fast-check'"),
);
let failed = 0;
for (let round = 0; round < rounds; round++) {
  const seed = String(randomInt(2 ** 31));
  const { status } = spawnSync('vitest', ['run', '--reporter=dot', ...files], {
    stdio: 'inherit',
    env: { ...process.env, PROPERTY_SEED: seed, MESOZOO_TEST_LONG: '1' },
  });
  if (status === 0) continue;
  failed += 1;
  console.log(`To reproduce: MESOZOO_TEST_LONG=1 PROPERTY_SEED=${seed} npx vitest run FILE`);
}
console.log(`${rounds - failed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
