/**
 * Clients on TCP and NATS meet on a few registers while members are killed, paused and cut off: what they were told is
 * linearizable, and the members hold the same tree in the end. The long form is `npm run histories`.
 */
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it } from 'vitest';
import { runHistories } from '../linearizability/run/run.ts';
import { summaryLines } from '../linearizability/run/summary.ts';
import { startCluster, type TestCluster } from './harness.ts';

const SECONDS = 15;
/** Its first faults cut followers off without a word to their clients: an unconfirmed read there is one of the past. */
const SEED_OF_STALE_READS = '2041';
/** The first round shows it; more are allowed on a busy machine. */
const STALE_READS_SECONDS_MAX = 60;
/** Brings each kind of fault. Under the mild faults of some others no session has to move. */
const SEED = '836';
let cluster: TestCluster;

afterEach(() => cluster.stop());

it(`tell one history under faults (seed ${SEED})`, async () => {
  cluster = await startCluster({ masters: 1, agents: 0, relays: true });
  const record = await runHistories({ cluster, seed: SEED, seconds: SECONDS });
  console.log([`histories, seed ${SEED}`, ...summaryLines(record)].join('\n'));
  expect(record.violations).toEqual([]);
  for (const what of [
    'reads',
    'sets: ok',
    'sets: badVersion',
    'watch events',
    'TCP sessions moved',
  ])
    expect(record.counted(what), what).toBeGreaterThan(0);
}, 180_000);

it('do not when a bug is injected: reads that are not confirmed', async () => {
  const bug = fileURLToPath(
    new URL('../linearizability/injectedBugs/unconfirmed-reads.ts', import.meta.url),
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
