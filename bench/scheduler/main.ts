/**
 * `npm run bench -- scheduler`: measures the master's cpu time at large cluster sizes, next to
 * figures published for other schedulers. Agents and frameworks are emulated, and the allocator is
 * measured once per policy. Reports the median and range of the rounds. Other load on the host
 * inflates even cpu time, because caches are shared.
 */

import { type PolicyName, policyNames } from '#actors/master/scheduling/policies/contract.ts';
import { reduceMajorGcFrequency } from '#runtime/process/v8-flags.ts';
import { collectGarbage, measureCpuMs } from '../load/cpu-time.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { formatMedianAndRange } from '../report.ts';
import { EmulatedCluster } from './emulated-cluster.ts';
import { measureNewLeader, type NewLeaderFigures, type Successor } from './new-leader/measure.ts';

/** The measured cluster, followed by its baselines. */
type Clusters = [EmulatedCluster, ...EmulatedCluster[]];

interface Row {
  readonly what: string;
  readonly reference: string;
  readonly goal: string;
  readonly unit: 'ms' | '/s' | 'times';
  readonly make: (policy: PolicyName) => Clusters;
  readonly measure: (...clusters: Clusters) => number;
}

const PLACED = 50_000;
const CYCLES = 5;
const createLargeCluster = (policy: PolicyName) =>
  new EmulatedCluster({ policy, agents: 4_000, applications: 100, users: 10, waiting: 100_000 });
const measurePlacementRate = (cluster: EmulatedCluster) =>
  PLACED / (measureCpuMs(() => cluster.churn(PLACED)) / 1000);

/**
 * Returns the first cluster's placement rate relative to the second's. They alternate in short
 * turns, because a shared host's speed varies within seconds.
 */
function measureRelativeRate(one: EmulatedCluster, other: EmulatedCluster): number {
  const TURNS = 20;
  const turnMs = (cluster: EmulatedCluster) => measureCpuMs(() => cluster.churn(PLACED / TURNS));
  // Warm up: the first placements pay for JIT compilation and heap growth.
  for (const cluster of [one, other]) cluster.churn(PLACED / 10);
  let [oneMs, otherMs] = [0, 0];
  for (let turn = 0; turn < TURNS; turn += 2) {
    oneMs += turnMs(one);
    otherMs += turnMs(other) + turnMs(other);
    oneMs += turnMs(one);
  }
  return otherMs / oneMs;
}

function cycle(agents: number, frameworks: number, reference: string, goal: string): Row {
  return {
    what: `all of ${agents} agents offered to ${frameworks} frameworks`,
    reference,
    goal: `${goal}, in turns of 10 ms`,
    unit: 'ms',
    make: (policy) => [new EmulatedCluster({ policy, agents, offerFrameworks: frameworks })],
    // All frameworks decline their offers between cycles.
    measure: (cluster) =>
      median(
        Array.from({ length: CYCLES }, () => {
          cluster.releaseAll();
          return measureCpuMs(() => cluster.offerAll());
        }),
      ),
  };
}

const rows: Readonly<Record<string, Row>> = {
  placements: {
    what: 'placements per second: 4,000 agents, 100 applications of 10 users each, 100,000 queued',
    reference: "YARN's CapacityScheduler: 12,600",
    goal: '50,000',
    unit: '/s',
    make: (policy) => [createLargeCluster(policy)],
    measure: measurePlacementRate,
  },
  impossible: {
    what: 'relative placement rate when every tenth task is unschedulable',
    reference: 'Kubernetes: 0.75 of the baseline rate',
    goal: '0.9 of the baseline rate',
    unit: 'times',
    make: (policy) => {
      const cluster = createLargeCluster(policy);
      cluster.addUnschedulable(10_000);
      return [cluster, createLargeCluster(policy)];
    },
    measure: (mixed, plain) => measureRelativeRate(mixed, plain!),
  },
  cycle: cycle(1_000, 100, 'Mesos 1.8: 50 ms', '12 ms'),
  largeCycle: cycle(10_000, 1_000, 'Mesos 1.8: 1,100 ms', '275 ms'),
  change: {
    what: 'one of 10,000 agents released and offered again, with 1,000 frameworks',
    reference: '',
    goal: '1 ms',
    unit: 'ms',
    make: (policy) => {
      const cluster = new EmulatedCluster({ policy, agents: 10_000, offerFrameworks: 1_000 });
      cluster.offerAll();
      return [cluster];
    },
    measure: (cluster) => measureCpuMs(() => cluster.releaseOneByOne(500)) / 500,
  },
};

const values = readOptions({
  policies: { type: 'string', default: policyNames.join(',') },
  only: { type: 'string', default: [...Object.keys(rows), 'leader'].join(',') },
  rounds: { type: 'string', default: '5' },
  agents: { type: 'string', default: '10000' },
});
const policies = policyNames.filter((name) => values.policies.split(',').includes(name));
const only = values.only.split(',');
const [rounds, agents] = [Number(values.rounds), Number(values.agents)];
const isKnown = only.every((name) => name === 'leader' || Object.hasOwn(rows, name));
if (policies.length === 0 || !isKnown || !(rounds >= 1) || !(agents >= 1)) {
  const names = [...Object.keys(rows), 'leader'].join(',');
  console.error(
    `usage: npm run bench -- scheduler [--policies ${policyNames.join(',')}] [--only ${names}] [--rounds N] [--agents N]\n\n--agents: cluster size for the leader benchmark`,
  );
  process.exit(2);
}

/** Warms up the JIT, as in a long-running master. */
function warmUp(policy: PolicyName): void {
  const cluster = new EmulatedCluster({
    policy,
    agents: 2_000,
    applications: 20,
    users: 10,
    waiting: 10_000,
    offerFrameworks: 100,
  });
  cluster.churn(20_000);
  cluster.releaseOneByOne(1_000);
}

function print({ what, reference, goal, unit, make, measure }: Row): void {
  console.log(`\n${what}\n  ${reference === '' ? '' : `${reference}; `}goal: ${goal}`);
  for (const policy of policies) {
    const turns: number[] = [];
    warmUp(policy);
    const all = Array.from({ length: rounds }, () => {
      const clusters = make(policy);
      const [cluster] = clusters;
      cluster.longestTurnMs = 0;
      collectGarbage();
      const value = measure(...clusters);
      turns.push(cluster.longestTurnMs);
      return value;
    });
    console.log(
      `  ${policy.padEnd(9)} ${formatMedianAndRange(all, unit)}; longest turn ${formatMedianAndRange(turns, 'ms')}`,
    );
  }
}

async function printFailover(title: string, successor: Successor): Promise<void> {
  const results: NewLeaderFigures[] = [];
  for (let round = 0; round < rounds; round++)
    results.push(await measureNewLeader(agents, 10, successor));
  const format = (field: keyof NewLeaderFigures) => {
    const seconds = results.map((result) => result[field] / 1000);
    return formatMedianAndRange(seconds, 's');
  };
  console.log(
    `  ${title}: master cpu ${format('masterMs')}, coord cpu ${format('coordMs')}, wall time ${format('wallMs')}`,
  );
}

console.log(`Median (range) of ${rounds} rounds`);
// Use the master's GC settings. The young generation size is set in package.json.
reduceMajorGcFrequency();
for (const [name, row] of Object.entries(rows)) if (only.includes(name)) print(row);
if (only.includes('leader')) {
  const tasks = 10 * agents;
  console.log(
    `\na new leader of ${agents} agents and ${tasks} tasks: from its election until all have registered and a new task has run\n  Mesos 1.5: 4.4 s; goal: 4 s`,
  );
  await printFailover('warm standby', 'waiting');
  await printFailover('newly started master', 'started');
}
