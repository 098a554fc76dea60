/**
 * Random updates of a service on small clusters without other load. Each must be refused or succeed
 * long before its deadline, and a simple count says which.
 */
import { expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { scaleCases } from '#tests/long-form.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

/** The deadline is 300 s, and the fallback for batch work begins at half of that. */
const CONVERGED_WITHIN_MS = 60_000;

type Outcome = 'notStarted' | 'refused' | 'succeeded';

/** Throws if the update waits, fails, goes below its minimum, or is refused without need. */
function runRandomUpdate(seed: number): Outcome {
  const random = new SeededRandom(seed);
  const totals = Array.from({ length: random.pick([1, 2, 3]) }, () => ({
    cpus: random.pick([2, 4, 6]),
    mem: random.pick([400, 600]),
    ports: [[31_000, random.pick([31_003, 31_099])]] as [number, number][],
  }));
  const quota = random.pick([
    {},
    {},
    { maximum: 'cpus=6' },
    { tasksMax: 3 },
    { tasksPerUserMax: 3 },
  ]) as {
    maximum?: string;
    tasksMax?: number;
    tasksPerUserMax?: number;
  };
  const hasVolume = random.chance(0.2);
  const createSpec = (command: string, count: number, sizes: number[]) => {
    const perHost = random.pick([0, 0, 0, 1, 2]);
    const resources = {
      cpus: random.pick(sizes),
      mem: random.pick([50, 100, 200]),
      ports: random.pick([1, 1, 2]),
    };
    const maxSurge = hasVolume ? 0 : random.pick([0, 1, 1, 2]);
    const maxUnavailable = random.chance(0.5)
      ? undefined
      : random.pick([maxSurge === 0 ? 1 : 0, 1, 2]);
    const spec = {
      command,
      count,
      resources,
      queue: 'team',
      constraints: perHost ? [{ attribute: 'hostname', atMost: perHost }] : [],
      volumes: hasVolume ? [{ name: 'data', sizeMiB: 1 }] : undefined,
      update: { maxSurge, maxUnavailable, minReadySeconds: 0 },
      shutdown: { delaySeconds: 0 },
    } satisfies Partial<ServiceInput>;
    const counts = totals.map(({ cpus, mem, ports }) =>
      Math.min(
        perHost || count,
        Math.floor(cpus / resources.cpus),
        Math.floor(mem / resources.mem),
        Math.floor((ports[0]![1] - 30_999) / resources.ports),
      ),
    );
    const isInQuota =
      count <= (quota.tasksMax ?? quota.tasksPerUserMax ?? count) &&
      !(quota.maximum && count * resources.cpus > 6);
    return { spec, fits: isInQuota && counts.reduce((sum, one) => sum + one) >= count };
  };
  const first = createSpec('v1', random.pick([1, 2, 3, 3, 4]), [0.5, 1, 2]);
  const count = Math.max(1, first.spec.count + random.pick([-1, 0, 0, 0, 1, 2]));
  const { spec, fits } = createSpec('v2', count, [0.5, 1, 1, 2, 3]);
  if (!first.fits) return 'notStarted';

  const world = new ServiceCluster(totals);
  const fail = (what: string) =>
    new Error(
      `seed ${seed}: ${what}: ${JSON.stringify({ totals, quota, first, spec, status: world.status })}`,
    );
  world.call('role.set', { role: 'team', ...quota });
  world.deploy(first.spec);
  const { maxUnavailable } = spec.update;
  try {
    world.apply(spec);
  } catch (error) {
    if (!/^(NO_CAPACITY|BAD_REQUEST: resources)/.test((error as Error).message)) throw error;
    const mayNeedOverlap =
      maxUnavailable !== undefined && maxUnavailable <= Math.max(0, count - first.spec.count);
    if (fits && !hasVolume && !mayNeedOverlap) throw fail(`it is refused: ${error}`);
    return 'refused';
  }
  for (let elapsedMs = 0; world.status.deployment.state !== 'succeeded'; elapsedMs += 500) {
    if (elapsedMs > CONVERGED_WITHIN_MS || world.status.deployment.message)
      throw fail('it does not succeed');
    world.run(500);
  }
  const readyMin =
    maxUnavailable === undefined
      ? Math.min(first.spec.count, count) - 1
      : Math.min(first.spec.count, count - maxUnavailable);
  if (world.bounds.readyMin < readyMin) throw fail(`only ${world.bounds.readyMin} were ready`);
  return 'succeeded';
}

test.each(scaleCases([0, 40, 80]))(
  'no accepted update waits for its own instances: seeds from %i',
  (first) => {
    const outcomes = Array.from({ length: 40 }, (_, at) => runRandomUpdate(first + at));
    expect(new Set(outcomes)).toEqual(new Set(['notStarted', 'refused', 'succeeded']));
  },
);
