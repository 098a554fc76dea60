import { expect, test } from 'vitest';
import { newAgentId } from '#protocol/agents/agent-ids.ts';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { Host, HostRegistry } from '../model/registry.ts';
import { createEmptyRegistry } from '../registry/store.ts';
import { claimAddress } from './claim.ts';
import { mergeServers } from './moved-servers.ts';

const createHost = (name: string, address: string): Host => ({
  id: `${name}-000000`,
  name,
  address,
  portOffset: 0,
  publicKey: name.padEnd(43, 'k'),
  isTrusted: name === 'head',
  coords: [],
  masters: 0,
  agents: 1,
  joined: { atMs: 0, invitation: '' },
});
const head = createHost('head', 'localhost');
const one = createHost('one', '192.0.2.1');
const two = createHost('two', '192.0.2.2');

function createCluster() {
  let registry = { ...createEmptyRegistry(), hosts: [head, one, two] };
  const store = {
    read: async () => registry,
    async update(change: (current: HostRegistry) => HostRegistry) {
      registry = { ...registry, ...change(registry) };
      return registry;
    },
  };
  return {
    listAddresses: () => registry.hosts.map(({ address }) => address),
    claim(host: Host, address: string, { source = address, ip = address } = {}) {
      const agentId: string = newAgentId('0123456789abcdef', { name: host.id });
      const agent = { agentId, ip, state: 'active', total: NOTHING } as AgentEntry;
      return claimAddress(store, [agent], { host, address, agentIp: address, source });
    },
  };
}

test.each([
  ['from a refused copy', one, '192.0.2.9', { ip: one.address }, 'not registered from'],
  ['from a refused copy of a server', head, '192.0.2.9', { ip: '::1' }, 'not registered from'],
  ['that the host does not have', one, '192.0.2.9', { source: one.address }, 'come from'],
  ['of another host', one, two.address, {}, 'the host two'],
  ['of another host, written as IPv6', one, `::ffff:${two.address}`, {}, 'the host two'],
  ["behind another host's name", one, '127.0.0.1', {}, 'the host head'],
])('an address %s is refused', async (_, host, address, origin, message) => {
  const { claim, listAddresses } = createCluster();
  await expect(claim(host, address, origin)).rejects.toThrow(message);
  expect(listAddresses()).toEqual([head.address, one.address, two.address]);
});

test('two hosts can exchange their addresses', async () => {
  const { claim, listAddresses } = createCluster();
  await expect(claim(one, two.address)).rejects.toThrow('the host two');
  await claim(two, one.address);
  await claim(one, two.address);
  expect(listAddresses()).toEqual([head.address, two.address, one.address]);
  await expect(claim(two, two.address)).rejects.toThrow('the host one');
});

test("an operator's address for a server holds until the registry has another", () => {
  const known = [{ ...head, address: '192.0.2.8', listedAddress: head.address }];
  expect(mergeServers([head], known)).toEqual(known);
  const listed = [{ ...head, address: '192.0.2.9' }];
  expect(mergeServers(listed, known)).toEqual(listed);
});
