/** Leaders that go by something else than operators were told: no bug is injected for them. */
import { expect, test } from 'vitest';
import type { AgentEntry } from '../../../protocol/cluster/agent-api.ts';
import type { RoleView } from '../../../protocol/cluster/role-api.ts';
import type { OrderName } from '../../workload/operator-records.ts';
import { World } from '../../world.ts';
import { checkLeader, checkObeyed, type LeadersWord } from './obeyed.ts';
import { SchedulingTree } from './tree.ts';

function started() {
  const { violations } = new World({ seed: 1 });
  const tree = new SchedulingTree(
    () => 0,
    () => undefined,
  );
  tree.policy = { policy: 'drf', strict: false };
  tree.roles.set('team', { weight: 2, priority: 0 });
  const record = { state: 'draining', hostname: 'agent1', sinceMs: 0 } as const;
  tree.maintained.set('a1', { record, sinceMs: 0 });
  return { tree, violations };
}

const role = { role: 'team', isSet: true, settings: { priority: 0, weight: 2 } } as RoleView;
const drained = { agentId: 'a1', state: 'drained', drain: { sinceMs: 0 } } as AgentEntry;
const word: LeadersWord = {
  roles: { roles: [role, { ...role, role: 'used', isSet: false }], more: false },
  policy: { policy: 'drf', strict: false, policies: [] },
  agents: {
    agents: [drained, { ...drained, agentId: 'a2', drain: undefined } as never],
    more: false,
  },
};

test.each<readonly [string, Partial<LeadersWord>, number]>([
  ['all as it was set', {}, 0],
  ['another policy', { policy: { policy: 'fcfs', strict: false, policies: [] } }, 1],
  ['a role forgotten', { roles: { roles: [], more: false } }, 1],
  ['an agent in use that was drained', { agents: { agents: [], more: false } }, 1],
])('the leader goes by %s', (_, changed, found) => {
  const { tree, violations } = started();
  checkLeader({ ...word, ...changed }, tree, violations);
  expect(violations.found.map(({ checker }) => checker)).toEqual(
    Array(found).fill('operators-obeyed'),
  );
});

test.each<readonly [OrderName, object, object, boolean]>([
  ['role.set', { role: 'team' }, { settings: { weight: 2, priority: 0 } }, true],
  ['role.set', { role: 'team' }, { settings: { weight: 3, priority: 0 } }, false],
  ['role.remove', { role: 'other' }, {}, true],
  ['role.remove', { role: 'team' }, {}, false],
  ['policy.set', { policy: 'drf' }, {}, true],
  ['policy.set', { policy: 'lrf' }, {}, false],
  ['cluster.drain', { agentId: 'a1' }, {}, true],
  ['cluster.drain', { agentId: 'a2' }, {}, false],
  ['cluster.undrain', { agentId: 'a1' }, {}, false],
  ['cluster.gone', { agentId: 'a1' }, {}, false],
])('%s %j was answered with %j: done %s', (name, request, answer, isDone) => {
  const { tree, violations } = started();
  const order = {
    about: '',
    name,
    request: { ...request },
    answer: { ...answer },
    answeredAtMs: 0,
  };
  checkObeyed(order, tree, violations);
  expect(violations.any).toBe(!isDone);
});
