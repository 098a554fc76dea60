/**
 * Linearizability: TCP and NATS clients operate on a few registers while coords are killed, paused
 * and partitioned. The history must be linearizable, and all coords must end with the same tree.
 * `npm test -- histories` runs the long form.
 */
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it } from 'vitest';
import { runHistories } from '../linearizability/run/run.ts';
import { formatSummary } from '../linearizability/run/summary.ts';
import { startCluster, type TestCluster } from './harness.ts';

const SECONDS = 15;
/**
 * This seed first partitions followers silently, so a read without a read index returns stale data.
 */
const SEED_OF_STALE_READS = '2041';
/** The first round normally finds the violation. A busy host may need more. */
const STALE_READS_SECONDS_MAX = 60;
/** This seed produces every kind of fault. Some others are so mild that no session has to move. */
const SEED = '836';
let cluster: TestCluster;

afterEach(() => cluster.stop());

it(`histories are linearizable under faults (seed ${SEED})`, async () => {
  cluster = await startCluster({ masters: 1, agents: 0, relays: true });
  const record = await runHistories({ cluster, seed: SEED, seconds: SECONDS });
  console.log([`histories, seed ${SEED}`, ...formatSummary(record)].join('\n'));
  expect(record.violations).toEqual([]);
  for (const counter of [
    'reads',
    'sets: ok',
    'sets: badVersion',
    'watch events',
    'TCP sessions moved',
  ])
    expect(record.counted(counter), counter).toBeGreaterThan(0);
}, 180_000);

it('the checker finds an injected bug: reads without a read index', async () => {
  const bug = fileURLToPath(
    new URL('../linearizability/injected-bugs/unconfirmed-reads.ts', import.meta.url),
  );
  cluster = await startCluster({
    masters: 1,
    agents: 0,
    relays: true,
    env: { NODE_OPTIONS: `--import=${bug}`, MESOZOO_FROM_SOURCES: '1' },
  });
  const { violations } = await runHistories({
    cluster,
    seed: SEED_OF_STALE_READS,
    seconds: STALE_READS_SECONDS_MAX,
    untilViolation: true,
  });
  expect(violations.join('\n')).toMatch(/none of these can follow, and one must/);
}, 180_000);
