import { expect, test } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { selectNodes } from './allocation.ts';
import { Options } from './getopt.ts';

const agents = [
  { agentId: 'a1', hostname: 'head', host: 'head' },
  { agentId: 'a2', hostname: 'head', host: 'head' },
  { agentId: 'old', hostname: 'n2.lab', state: 'gone' },
  { agentId: 'new', hostname: 'n2.lab', host: 'n2' },
].map((agent) => ({ state: 'active', attributes: {}, ...agent }) as AgentEntry);

test.each([
  ['nodelist', 'n2', { attribute: 'hostname', in: ['n2.lab'] }],
  ['exclude', 'n2', { attribute: 'hostname', not: 'n2.lab' }],
  ['nodelist', 'a2', { attribute: 'agentId', in: ['a2'] }],
])('--%s %s names the host, unless that has several agents', (name, value, constraint) => {
  const { constraints } = selectNodes(new Options([{ name, value }]), agents);
  expect(constraints).toContainEqual(constraint);
});
