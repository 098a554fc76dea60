import { expect, test } from 'vitest';
import type { AgentId } from '#protocol/core/ids.ts';
import type { InspectedGroup, Inspection } from '../../ports/inspection.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import { Ledger } from '../scheduling/ledger/ledger.ts';
import { Roles } from '../scheduling/roles/roles.ts';
import { AgentRegistry } from './agent-registry.ts';
import { ClusterVersionStore } from './cluster-version.ts';
import { MaintenanceStore } from './maintenance.ts';

const id = 'a1' as AgentId;

function createRegistry() {
  const { clock } = new VirtualWorld().ports('master');
  const maintenance = new MaintenanceStore();
  return {
    maintenance,
    agents: new AgentRegistry(
      clock,
      new Ledger(new Roles()),
      maintenance,
      new ClusterVersionStore(),
    ),
  };
}

test('a drain that an earlier leader has recorded applies when the agent registers', () => {
  const { maintenance, agents } = createRegistry();
  maintenance.set(id, { state: 'draining', hostname: 'host', sinceMs: 0 });
  const agent = agents.getOrCreate(id);
  agents.send(agent, 'REGISTERED');
  agents.send(agent, 'EPOCH_ACCEPTED');
  expect(agent.chart).toMatchObject({ value: 'draining', state: 'active' });
  agents.send(agent, 'UNDRAINED');
  expect(agent.chart.value).toBe('active');
});

test('an announced restart is persisted until the agent registers or is removed', () => {
  const { maintenance, agents } = createRegistry();
  const agent = agents.getOrCreate(id);
  agents.send(agent, 'REGISTERED');
  for (const event of ['REGISTERED', 'REMOVED'] as const) {
    agents.send(agent, 'RESTART_ANNOUNCED');
    agents.send(agent, 'CONTACT_LOST');
    expect(maintenance.isRestarting(id)).toBe(true);
    agents.send(agent, event);
    expect(maintenance.isRestarting(id)).toBe(false);
  }
  expect(agents.get(id)).toBeUndefined();
});

test('the inspector lists the agents and sees their transitions', () => {
  const { agents } = createRegistry();
  const seen: unknown[] = [];
  let group: InspectedGroup | undefined;
  const inspection: Inspection = {
    active: true,
    register: () => ({ unregister: () => undefined }),
    registerGroup: (entered) => {
      group = entered;
      return {
        added: (actor) => void seen.push(actor.id),
        changed: (actor, { type }) => void seen.push([type, actor.snapshot().value]),
        removed: () => undefined,
        unregister: () => undefined,
      };
    },
  };
  agents.startInspection(inspection);
  agents.send(agents.getOrCreate(id), 'REGISTERED');
  expect(seen).toEqual([id, ['REGISTERED', { connected: 'registering' }]]);
  expect(group?.find(id)?.kind).toBe('agent-status');
});
