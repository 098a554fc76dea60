/**
 * Tests the steady-state checker with hand-made states. A mutant would need too many seeds
 * to starve a role of its guarantee.
 */
import { expect, test } from 'vitest';
import type { LaunchNode } from '#actors/master/model/launch.ts';
import type { AgentId, RequestId } from '#protocol/core/ids.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import type { Violation } from '../../core/violations.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import { type NamedRequest, SchedulingOracle } from '../../oracles/scheduling-oracle.ts';
import { AGENT } from '../../workload/tasks.ts';
import { World } from '../../world/world.ts';
import { AgentViews } from './agent-views.ts';
import { SteadyStateChecker } from './steady-state.ts';

const halves = { weight: 1, priority: 0, guarantee: '50%' };

/** Two agents of 4 cpus run four tasks of role `a`, while one task of role `b` waits. */
function found(
  cpus: number,
  policy: 'capacity' | 'fcfs',
  looks = 8,
  reservedFor: readonly string[] = [],
): readonly Violation[] {
  const { violations } = new World({ seed: 1 });
  const nodes = ['n1', 'n2'].map((name) => ({
    name,
    attributes: {},
    taskProcesses: { running: () => [] },
    process: { isRunning: true, actor: { agentId: name } },
  })) as unknown as AgentNode[];
  const oracle = new SchedulingOracle(
    () => 0,
    () => undefined,
  );
  oracle.policy = { policy, strict: false };
  oracle.reservations = reservedFor.map(
    (id, index) => [id as RequestId, [`n${index + 1}` as AgentId]] as const,
  );
  for (const role of ['a', 'b']) oracle.roles.set(role, halves);
  for (const [index, agentId] of ['n1', 'n1', 'n2', 'n2'].entries()) {
    const resources = { ...AGENT, cpus, mem: 1024 * cpus, disk: 0, ports: [] };
    const node = {
      agentId,
      resources,
      role: 'a',
      user: 'local',
      info: {},
    } as unknown as LaunchNode;
    oracle.launches.set(`a${index}`, { frameworkId: 'tasks', attemptId: `a${index}`, node });
  }
  const request = { name: 'b', command: 'true', queue: 'b', resources: { cpus: 2, mem: 1024 } };
  oracle.waiting.set('b1', submitRequest.parse(request) as NamedRequest);
  const checker = new SteadyStateChecker(oracle, new AgentViews(nodes, AGENT), nodes, violations);
  for (let look = 0; look < looks; look++) checker.sample(look * 1000, 60_000);
  return violations.found;
}

test('reports a role that waits below its guarantee while another has everything', () => {
  expect(found(2, 'capacity').map(({ checker }) => checker)).toEqual(['guarantee-met']);
});

test.each([
  ['other policies ignore guarantees', found(2, 'fcfs')],
  ['a finding needs enough consecutive samples', found(2, 'capacity', 7)],
])('%s', (_, violations) => {
  expect(violations).toEqual([]);
});

test('a task that fits may wait only if all its agents are reserved for others', () => {
  expect(found(1, 'fcfs', 8, ['c1', 'c2'])).toEqual([]);
  expect(found(1, 'fcfs', 8, ['c1'])).toHaveLength(1);
  expect(found(1, 'fcfs', 8, ['c1', 'b1'])).toHaveLength(1);
});

test('reports a task that waits although it fits', () => {
  expect(found(1, 'fcfs').map(({ checker }) => checker)).toEqual(['work-conserving']);
});
