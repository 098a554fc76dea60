/**
 * Varies the submissions of the `day` profile in size, duration, priority and placement
 * constraints.
 */
import type { Constraint } from '#protocol/resources/constraints.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { SeededRandom } from '../../core/random.ts';
import { taskEnvironment } from '../../records/task-records.ts';

/** Anti-affinity constraints by task name; all tasks of one name use the same constraint. */
const antiAffinity: Readonly<Record<string, readonly Constraint[]>> = {
  'one-a-host': [{ attribute: 'hostname', unique: true }],
  'one-a-rack': [{ attribute: 'rack', unique: true }],
  'two-a-rack': [{ attribute: 'rack', atMost: 2 }],
};

/** Each of these constraints matches several agents. */
const hostConstraints: readonly Constraint[] = [
  { attribute: 'rack', equals: 'r1' },
  { attribute: 'hostname', not: 'agent1' },
  { attribute: 'hostname', in: ['agent1', 'agent2', 'agent4'] },
  { attribute: 'hostname', like: 'agent[2-5]' },
  { attribute: 'rack', exists: true },
];

export function varyRequest(random: SeededRandom, plain: SubmitInput): SubmitInput {
  const kind = random.weighted({ plain: 4, size: 3, long: 1, apart: 2.5, somewhere: 2 });
  const request = { ...plain, priority: random.pick([0, 0, 0, -5, 3]) };
  switch (kind) {
    case 'size':
      return withSize(request, random.pick([0.125, 0.25, 1.5, 4]), random.pick([32, 256, 4096]));
    case 'long':
      return withDuration(request, random.integer(8, 20));
    case 'apart': {
      const name = random.pick(Object.keys(antiAffinity));
      // Long enough to outlast a master failover.
      return withDuration(
        { ...request, name, constraints: [...antiAffinity[name]!] },
        random.integer(1, 5),
      );
    }
    case 'somewhere':
      return {
        ...request,
        constraints: [random.pick(hostConstraints)],
        ...(random.chance(0.6) && { placement: random.pick(['pack', 'spread'] as const) }),
      };
    default:
      return request;
  }
}

/** Makes the requests of the `bursts` profile short and of two sizes. A few run long or fail. */
export function toBurstRequest(random: SeededRandom, plain: SubmitInput): SubmitInput {
  const seconds = random.chance(0.01) ? 1.5 : 0.005;
  const command = `sleep ${seconds}; exit ${random.chance(0.01) ? 1 : 0}`;
  const equal = { resources: {}, dependsOn: [], requeue: undefined };
  return withSize({ ...plain, ...equal, command }, random.chance(0.8) ? 3 : 2, 64);
}

export function withDuration(request: SubmitInput, seconds: number): SubmitInput {
  return { ...request, command: request.command!.replace(/sleep [\d.]+/, `sleep ${seconds}`) };
}

export function withSize(request: SubmitInput, cpus: number, mem: number): SubmitInput {
  return {
    ...request,
    env: {
      ...request.env,
      [taskEnvironment.cpus]: String(cpus),
      [taskEnvironment.mem]: String(mem),
    },
    resources: { ...request.resources, cpus, mem },
  };
}
