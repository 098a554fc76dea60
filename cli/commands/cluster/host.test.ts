import { expect, test } from 'vitest';
import type { HostView } from '#protocol/cluster/host-api.ts';
import { findHostWarnings } from './host.ts';

const host = (name: string, coords: number[], masters: number): HostView => ({
  name,
  address: name,
  state: 'up',
  coords,
  masters,
  agents: [],
  tasks: 0,
});
const first = host('first', [1, 2, 3], 2);

test('warns about a host that is a single point of failure, once coords or masters are spread', () => {
  const warnings = (...hosts: HostView[]) => findHostWarnings(hosts);
  const [b, c] = [host('b', [4], 0), host('c', [5], 0)];
  expect(warnings(first, host('agent-only', [], 0))).toEqual([]);
  expect(warnings(first, b)).toEqual([expect.stringMatching(/^Without first no majority/)]);
  const reduced = { ...first, coords: [1] };
  expect(warnings(reduced, b, c)).toEqual([expect.stringMatching(/^Without first no master/)]);
  expect(warnings(reduced, b, { ...c, masters: 1 })).toEqual([]);
});
