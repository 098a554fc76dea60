/** What the users of a day ask for beside plain tasks: all sizes, long ones, priorities, and where they are to run. */
import type { Constraint } from '../../protocol/resources/constraints.ts';
import type { SubmitInput } from '../../protocol/tasks/task-request.ts';
import type { SeededRandom } from '../random.ts';
import { taskEnvironment } from './task-client.ts';

/** All tasks of one name want the same. */
const apart: Readonly<Record<string, readonly Constraint[]>> = {
  'one-a-host': [{ attribute: 'hostname', unique: true }],
  'one-a-rack': [{ attribute: 'rack', unique: true }],
  'two-a-rack': [{ attribute: 'rack', atMost: 2 }],
};

/** Each holds for several agents. */
const somewhere: readonly Constraint[] = [
  { attribute: 'rack', equals: 'r1' },
  { attribute: 'hostname', not: 'agent1' },
  { attribute: 'hostname', in: ['agent1', 'agent2', 'agent4'] },
  { attribute: 'hostname', like: 'agent[2-5]' },
  { attribute: 'rack', exists: true },
];

export function variedRequest(random: SeededRandom, plain: SubmitInput): SubmitInput {
  const what = random.weighted({ plain: 4, size: 3, long: 1, apart: 2.5, somewhere: 2 });
  const request = { ...plain, priority: random.pick([0, 0, 0, -5, 3]) };
  switch (what) {
    case 'size':
      return sized(request, random.pick([0.125, 0.25, 1.5, 4]), random.pick([32, 256, 4096]));
    case 'long':
      return lasting(request, random.whole(8, 20));
    case 'apart': {
      const name = random.pick(Object.keys(apart));
      // Long enough to see another leader.
      return lasting({ ...request, name, constraints: [...apart[name]!] }, random.whole(1, 5));
    }
    case 'somewhere':
      return {
        ...request,
        constraints: [random.pick(somewhere)],
        ...(random.chance(0.6) && { placement: random.pick(['pack', 'spread'] as const) }),
      };
    default:
      return request;
  }
}

function lasting(request: SubmitInput, seconds: number): SubmitInput {
  return { ...request, command: request.command!.replace(/sleep [\d.]+/, `sleep ${seconds}`) };
}

function sized(request: SubmitInput, cpus: number, mem: number): SubmitInput {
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
