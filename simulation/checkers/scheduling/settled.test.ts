/** A role that waits in vain for its guarantee: for that no bug is injected, since it takes many seeds to come to it. */
import { expect, test } from 'vitest';
import type { LaunchNode } from '../../../actors/master/model/launch.ts';
import { submitRequest } from '../../../protocol/tasks/task-request.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import type { Violation } from '../../violations.ts';
import { AGENT } from '../../workload/tasks.ts';
import { World } from '../../world.ts';
import { Places } from './places.ts';
import { SettledChecker } from './settled.ts';
import { type NamedRequest, SchedulingTree } from './tree.ts';

const halves = { weight: 1, priority: 0, guarantee: '50%' };

/** Two agents of 4 cpus that run four tasks of the role `a`, and one of `b` that waits. */
function found(cpus: number, policy: 'capacity' | 'fcfs', looks = 8): readonly Violation[] {
  const { violations } = new World({ seed: 1 });
  const nodes = ['n1', 'n2'].map((name) => ({
    name,
    attributes: {},
    machine: { running: () => [] },
    process: { isRunning: true, actor: { agentId: name } },
  })) as unknown as AgentNode[];
  const tree = new SchedulingTree(
    () => 0,
    () => undefined,
  );
  tree.policy = { policy, strict: false };
  for (const role of ['a', 'b']) tree.roles.set(role, halves);
  for (const [index, agentId] of ['n1', 'n1', 'n2', 'n2'].entries()) {
    const resources = { ...AGENT, cpus, mem: 1024 * cpus, disk: 0, ports: [] };
    const node = { agentId, resources, role: 'a', user: 'local' } as unknown as LaunchNode;
    tree.launches.set(`a${index}`, { frameworkId: 'tasks', attemptId: `a${index}`, node });
  }
  const request = { name: 'b', command: 'true', queue: 'b', resources: { cpus: 2, mem: 1024 } };
  tree.waiting.set('b1', submitRequest.parse(request) as NamedRequest);
  const checker = new SettledChecker(tree, new Places(nodes, AGENT), nodes, violations);
  for (let look = 0; look < looks; look++) checker.look(look * 1000, 60_000);
  return violations.found;
}

test('a role below its guarantee waits while another has all', () => {
  expect(found(2, 'capacity').map(({ checker }) => checker)).toEqual(['guarantee-kept']);
});

test.each([
  ['other policies know no guarantees', found(2, 'fcfs')],
  ['it has not lasted yet', found(2, 'capacity', 7)],
])('%s', (_, violations) => {
  expect(violations).toEqual([]);
});

test('somebody waits while there is room for him', () => {
  expect(found(1, 'fcfs').map(({ checker }) => checker)).toEqual(['room-used']);
});
