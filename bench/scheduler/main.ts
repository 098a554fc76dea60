/**
 * `npm run bench:scheduler`: what the master costs at the size of large clusters, in processor time of this one process,
 * beside what others have published of theirs. Agents and frameworks are emulated; the allocator is measured policy by
 * policy. Also on a machine that is busy with other things processor time grows, since they share its caches: the least of
 * the rounds stands beside their median.
 */

import { type PolicyName, policyNames } from '../../actors/master/scheduling/policies/contract.ts';
import { reduceMajorGcFrequency } from '../../runtime/process/v8-flags.ts';
import { collectGarbage, cpuMsOf } from '../load/cpu-time.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { EmulatedCluster } from './emulated-cluster.ts';
import { measureNewLeader } from './new-leader/measure.ts';

/** The one that is measured, and those that it is compared with. */
type Clusters = [EmulatedCluster, ...EmulatedCluster[]];

interface Row {
  readonly what: string;
  readonly reference: string;
  readonly wanted: string;
  readonly unit: 'ms' | '/s' | 'times';
  readonly make: (policy: PolicyName) => Clusters;
  readonly measure: (...clusters: Clusters) => number;
}

const PLACED = 50_000;
const CYCLES = 5;
const large = (policy: PolicyName) =>
  new EmulatedCluster({ policy, agents: 4_000, applications: 100, waiting: 100_000 });
const perSecond = (cluster: EmulatedCluster) =>
  PLACED / (cpuMsOf(() => cluster.churn(PLACED)) / 1000);

/** They take turns of some hundredths of a second: the speed of a shared machine changes within seconds. */
function rateBeside(one: EmulatedCluster, other: EmulatedCluster): number {
  const TURNS = 20;
  const turnMs = (cluster: EmulatedCluster) => cpuMsOf(() => cluster.churn(PLACED / TURNS));
  // The first pays for compiling and for fresh memory.
  for (const cluster of [one, other]) cluster.churn(PLACED / 10);
  let [oneMs, otherMs] = [0, 0];
  for (let turn = 0; turn < TURNS; turn += 2) {
    oneMs += turnMs(one);
    otherMs += turnMs(other) + turnMs(other);
    oneMs += turnMs(one);
  }
  return otherMs / oneMs;
}

function cycle(agents: number, frameworks: number, reference: string, wanted: string): Row {
  return {
    what: `all of ${agents} agents offered to ${frameworks} frameworks`,
    reference,
    wanted: `${wanted}, in turns of 10 ms`,
    unit: 'ms',
    make: (policy) => [new EmulatedCluster({ policy, agents, takers: frameworks })],
    // All frameworks decline in between.
    measure: (cluster) =>
      median(
        Array.from({ length: CYCLES }, () => {
          cluster.returnAll();
          return cpuMsOf(() => cluster.offerAll());
        }),
      ),
  };
}

const rows: Readonly<Record<string, Row>> = {
  placements: {
    what: 'placements a second: 4,000 agents, 100 applications, 100,000 waiting',
    reference: "YARN's CapacityScheduler: 12,600",
    wanted: '50,000',
    unit: '/s',
    make: (policy) => [large(policy)],
    measure: perSecond,
  },
  impossible: {
    what: 'the same, with every tenth task one that can never run',
    reference: 'Kubernetes: three quarters of the rate without',
    wanted: '0.9 of the rate without',
    unit: 'times',
    make: (policy) => {
      const cluster = large(policy);
      cluster.addImpossible(10_000);
      return [cluster, large(policy)];
    },
    measure: (mixed, plain) => rateBeside(mixed, plain!),
  },
  cycle: cycle(1_000, 100, 'Mesos 1.8: 50 ms', '12 ms'),
  largeCycle: cycle(10_000, 1_000, 'Mesos 1.8: 1,100 ms', '275 ms'),
  change: {
    what: 'one agent back and offered again, of 10,000, with 1,000 frameworks',
    reference: '',
    wanted: '1 ms',
    unit: 'ms',
    make: (policy) => {
      const cluster = new EmulatedCluster({ policy, agents: 10_000, takers: 1_000 });
      cluster.offerAll();
      return [cluster];
    },
    measure: (cluster) => cpuMsOf(() => cluster.returnOneByOne(500)) / 500,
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
    `usage: npm run bench:scheduler -- [--policies ${policyNames.join(',')}] [--only ${names}] [--rounds N] [--agents N]\n\n--agents: of the new leader`,
  );
  process.exit(2);
}

const shown = (value: number) =>
  value >= 100 ? Math.round(value).toLocaleString('en') : value.toFixed(2);

/** A master that has been at work has its code compiled. */
function warmUp(policy: PolicyName): void {
  const cluster = new EmulatedCluster({
    policy,
    agents: 2_000,
    applications: 20,
    waiting: 10_000,
    takers: 100,
  });
  cluster.churn(20_000);
  cluster.returnOneByOne(1_000);
}

function print({ what, reference, wanted, unit, make, measure }: Row): void {
  console.log(`\n${what}\n  ${reference === '' ? '' : `${reference}; `}wanted: ${wanted}`);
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
    const best = unit === 'ms' ? Math.min(...all) : Math.max(...all);
    console.log(
      `  ${policy.padEnd(9)} ${shown(median(all))} ${unit}, at best ${shown(best)}; longest turn ${shown(median(turns))} ms, at best ${shown(Math.min(...turns))}`,
    );
  }
}

// As a master does; its young generation is set in package.json.
reduceMajorGcFrequency();
for (const [name, row] of Object.entries(rows)) if (only.includes(name)) print(row);
if (only.includes('leader')) {
  const tasks = 10 * agents;
  console.log(
    `\na new leader of ${agents} agents and ${tasks} tasks: from its election until all have registered and a new task has run\n  Mesos 1.5: 4.4 s; wanted: 4 s`,
  );
  const waiting = Array.from({ length: rounds }, () => 'waiting' as const);
  for (const successor of [...waiting, 'started' as const]) {
    const { masterMs, coordMs, wallMs } = await measureNewLeader(agents, 10, successor);
    const who = successor === 'waiting' ? 'it was waiting' : 'it was only just started';
    console.log(
      `  ${who}: ${shown(masterMs / 1000)} s of the master's processor time, ${shown(coordMs / 1000)} s of the coord's beside it; ${shown(wallMs / 1000)} s by the clock`,
    );
  }
}
