/**
 * Measures the overhead of inspection on task throughput and cpu time per task. Alternates between
 * no inspection, one actor inspected in full, and a list of all actors, which receives events for
 * every task, launch and attempt.
 */
import type { InspectStartInput } from '#protocol/cluster/inspection-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { InspectionListener } from '#runtime/inspection/listener.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { startCluster } from '#tests/cluster/harness.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import { runTaskLoad } from '../load/task-load.ts';
import type { Figure } from '../report.ts';

/** The singleton actor with the most transitions. */
const ONE = { kind: 'framework', id: 'tasks', detail: 'full' } as const;
const PROCESSES = [
  'coord-1',
  'coord-2',
  'coord-3',
  'master-1',
  'master-2',
  'agent-1',
  'agent-2',
  'agent-3',
];
const ALL = { detail: 'list' } as const;

/** Time after which the inspection lease has expired. */
const LEASE_ENDS_MS = limits.inspectLeaseMs + 500;

interface Round {
  readonly tasksPerSecond: number;
  readonly cpuMsPerTask: number;
  readonly events: number;
}

export async function measureInspection(options: {
  rounds: number;
  tasks: number;
}): Promise<Figure[]> {
  const [baseline, one, all]: [Round[], Round[], Round[]] = [[], [], []];
  const cluster = await startCluster({ executor: 'noop' });
  try {
    const pids = PROCESSES.map((part) => cluster.pidOf(part)).filter((pid) => pid !== undefined);
    const run = (subscription?: InspectStartInput) =>
      measureRound(cluster.natsUrl, pids, options.tasks, subscription);
    // Warm up: the JIT compiles the code, and the tree grows to its retention limit.
    await run();
    await run();
    for (let round = 0; round < options.rounds; round++) {
      baseline.push(await run());
      one.push(await run(ONE));
      all.push(await run(ALL));
    }
  } finally {
    await cluster.stop();
  }
  const rates = (rounds: readonly Round[]) => rounds.map((round) => round.tasksPerSecond);
  const cpuTimes = (rounds: readonly Round[]) => rounds.map((round) => round.cpuMsPerTask);
  // Each round is compared with the baseline that was measured just before it.
  const loss = (rounds: readonly Round[]) =>
    rates(rounds).map((rate, round) => (1 - rate / baseline[round]!.tasksPerSecond) * 100);
  const extraCpu = (rounds: readonly Round[]) =>
    cpuTimes(rounds).map((cpuMs, round) => (cpuMs / baseline[round]!.cpuMsPerTask - 1) * 100);
  return [
    { what: 'tasks, no inspection', values: rates(baseline), unit: '/s' },
    { what: 'tasks, one actor inspected in full', values: rates(one), unit: '/s' },
    { what: 'tasks, all actors listed', values: rates(all), unit: '/s' },
    {
      what: 'throughput loss, one actor inspected',
      values: loss(one),
      unit: '%',
      goal: { atMost: 3 },
    },
    { what: 'throughput loss, all actors listed', values: loss(all), unit: '%' },
    { what: 'cluster cpu time per task', values: cpuTimes(baseline), unit: 'ms' },
    { what: 'extra cpu time, one actor inspected', values: extraCpu(one), unit: '%' },
    { what: 'extra cpu time, all actors listed', values: extraCpu(all), unit: '%' },
    {
      what: 'events received, one actor inspected',
      values: one.map((round) => round.events),
      unit: '',
    },
    {
      what: 'events received, all actors listed',
      values: all.map((round) => round.events),
      unit: '',
    },
  ];
}

async function measureRound(
  url: string,
  pids: readonly number[],
  tasks: number,
  subscription: InspectStartInput | undefined,
): Promise<Round> {
  const inspector = subscription && (await startInspecting(url, subscription));
  const before = cpuTimeMs(pids);
  const { tasksPerSecond } = await runTaskLoad({ url, cluster: 'mz', tasks, outstanding: 256 });
  const cpuMsPerTask = (cpuTimeMs(pids) - before) / tasks;
  const events = (await inspector?.end()) ?? 0;
  return { tasksPerSecond, cpuMsPerTask, events };
}

/**
 * Resolves once the lease has started. `end` waits for the lease to expire and returns the number
 * of events received.
 */
async function startInspecting(url: string, subscription: InspectStartInput) {
  const connected = await connectTransport({
    url,
    role: 'client',
    name: 'bench-inspection',
    log: createLogger({ level: 'silent', fields: {} }),
  });
  let events = 0;
  let onFirstEvent: () => void = () => undefined;
  const first = new Promise<void>((resolve) => {
    onFirstEvent = resolve;
  });
  const listener = new InspectionListener({
    transport: connected.transport,
    clock: systemClock,
    random: systemRandom,
    cluster: 'mz',
    onEvent: () => {
      events++;
      onFirstEvent();
    },
    onErrorChange: (message) => {
      if (message !== undefined) console.error(message);
    },
  });
  listener.watch([subscription]);
  await first;
  return {
    async end(): Promise<number> {
      listener.end();
      await connected.close();
      await new Promise((resolve) => setTimeout(resolve, LEASE_ENDS_MS));
      return events;
    },
  };
}
