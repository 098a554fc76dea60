/** Tests the checks of operator commands with hand-made leader states and replies. */
import { expect, test } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import type { RoleView } from '#protocol/cluster/role-api.ts';
import { SchedulingOracle } from '../../oracles/scheduling-oracle.ts';
import type { CommandName } from '../../records/operator-records.ts';
import { World } from '../../world/world.ts';
import { checkCommandCommitted, checkLeader, type LeaderState } from './operator-commands.ts';

function started() {
  const { violations } = new World({ seed: 1 });
  const oracle = new SchedulingOracle(
    () => 0,
    () => undefined,
  );
  oracle.policy = { policy: 'drf', strict: false };
  oracle.roles.set('team', { weight: 2, priority: 0 });
  const record = { state: 'draining', hostname: 'agent1', sinceMs: 0 } as const;
  oracle.maintained.set('a1', { record, sinceMs: 0 });
  return { oracle, violations };
}

const role = { role: 'team', isSet: true, settings: { priority: 0, weight: 2 } } as RoleView;
const drained = { agentId: 'a1', state: 'drained', drain: { sinceMs: 0 } } as AgentEntry;
const leaderState: LeaderState = {
  roles: { roles: [role, { ...role, role: 'used', isSet: false }], more: false },
  policy: { policy: 'drf', strict: false, policies: [] },
  agents: {
    agents: [drained, { ...drained, agentId: 'a2', drain: undefined } as never],
    more: false,
  },
};

test.each<readonly [string, Partial<LeaderState>, number]>([
  ['the committed settings', {}, 0],
  ['another policy', { policy: { policy: 'fcfs', strict: false, policies: [] } }, 1],
  ['a missing role', { roles: { roles: [], more: false } }, 1],
  ['a drained agent as active', { agents: { agents: [], more: false } }, 1],
])('the leader reports %s', (_, changed, found) => {
  const { oracle, violations } = started();
  checkLeader({ ...leaderState, ...changed }, oracle, violations);
  expect(violations.found.map(({ checker }) => checker)).toEqual(
    Array(found).fill('operator-commands-durable'),
  );
});

test.each<readonly [CommandName, object, object, boolean]>([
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
])('%s %j with the reply %j: committed %s', (name, request, reply, isDone) => {
  const { oracle, violations } = started();
  const command = {
    target: '',
    name,
    request: { ...request },
    reply: { ...reply },
    repliedAtMs: 0,
  };
  checkCommandCommitted(command, oracle, violations);
  expect(violations.any).toBe(!isDone);
});
