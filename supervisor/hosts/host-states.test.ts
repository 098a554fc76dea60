import { expect, test } from 'vitest';
import { HostStates } from './host-states.ts';
import type { Host } from './model/registry.ts';
import { createEmptyRegistry } from './registry/store.ts';

const host = (id: string, isLeaving = false) =>
  ({ id, name: id, ...(isLeaving && { leaving: { now: false } }) }) as Host;
const registry = (version: number, ...hosts: Host[]) => ({
  ...createEmptyRegistry(),
  version,
  hosts,
});

function createStates() {
  const announced: string[] = [];
  const states = new HostStates({
    localName: 'local',
    getLocalId: () => 'local',
    onLocalLeaving: () => announced.push('leaving'),
    onLocalLeft: () => announced.push('left'),
  });
  return { states, announced };
}

test('a peer follows the registry and the reachability of its agents', () => {
  const { states, announced } = createStates();
  states.applyRegistry(registry(1, host('local'), host('peer')));
  expect(states.getState('peer')).toBe('up');
  states.applyReachability('peer', false);
  expect(states.getState('peer')).toBe('away');
  states.applyReachability('peer', true);
  expect(states.getState('peer')).toBe('up');
  states.applyRegistry(registry(2, host('local'), host('peer', true)));
  states.applyReachability('peer', false);
  expect(states.getState('peer')).toBe('leaving');
  states.applyRegistry(registry(3, host('local')));
  expect(states.getState('peer')).toBeUndefined();
  expect(announced).toEqual([]);
});

test('an older registry neither restores a removed peer nor removes the local host', () => {
  const { states } = createStates();
  states.applyLocalStatus('joined');
  states.applyRegistry(registry(2));
  states.applyRegistry(registry(1, host('peer')));
  expect([states.getState('local'), states.getState('peer')]).toEqual(['up', undefined]);
});

test('leaving and having left are each announced once for the local host', () => {
  const { states, announced } = createStates();
  for (const state of ['leaving', 'joined', 'leaving', 'left', 'left'] as const)
    states.applyLocalStatus(state);
  expect(announced).toEqual(['leaving', 'left']);
  expect(states.hasLocalHostLeft).toBe(true);
});
