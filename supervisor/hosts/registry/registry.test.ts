import { describe, expect, test } from 'vitest';
import { isAgentOnHost } from '#protocol/agents/agent-ids.ts';
import { hostAddress, hostName } from '#protocol/cluster/host-api.ts';
import { formatJoinToken, parseJoinToken } from '#protocol/cluster/join-token.ts';
import { limits } from '#protocol/core/limits.ts';
import { findSurplusCoords } from '../local-coords.ts';
import { deriveHostName } from '../model/enrollment.ts';
import {
  addInvitation,
  admitHost,
  cancelLeave,
  type Host,
  type HostRegistry,
  type JoinRequest,
  markLeaving,
  registrySchema,
  updateLeave,
} from '../model/registry.ts';
import { readAccountTrust, setAccountTrust } from './account-trust.ts';

const HOUR_MS = limits.joinTokenMs;
const padKey = (word: string) => word.padEnd(43, '_');
const createHost = (name: string, coords: number[], masters: number): Host => ({
  id: `${name}-000000`,
  name,
  address: name,
  portOffset: 0,
  publicKey: padKey(name),
  isTrusted: coords.length + masters > 0,
  coords,
  masters,
  agents: 1,
});
const first = createHost('first', [1, 2, 3], 2);
const createRegistry = (...hosts: Host[]) => registrySchema.parse({ hosts, lastCoordNumber: 3 });
const invited = (registry: HostRegistry, id: string, kind = {}, nowMs = 0) =>
  addInvitation(
    registry,
    { id, coord: false, master: false, expiresAtMs: nowMs + HOUR_MS, isUsed: false, ...kind },
    nowMs,
  );
const createRequest = (
  key: string,
  invitation: string,
  more: Partial<JoinRequest> = {},
): JoinRequest => ({
  invitation,
  name: 'gpu',
  isNameExplicit: false,
  random: 'abcdef',
  address: '10.0.0.2',
  portOffset: 0,
  publicKey: padKey(key),
  ...more,
});

describe('an invitation', () => {
  const registry = invited(createRegistry(first), 'one');

  test('is valid for an hour', () => {
    expect(admitHost(registry, createRequest('a', 'one'), HOUR_MS - 1).hasJoined).toBe(true);
    expect(() => admitHost(registry, createRequest('a', 'one'), HOUR_MS)).toThrow(/has expired/);
  });

  test('is valid for one host, which may repeat its request at any time', () => {
    const joined = admitHost(registry, createRequest('a', 'one'), 1);
    expect(() => admitHost(joined, createRequest('b', 'one'), 2)).toThrow(/another host/);
    expect(admitHost(joined, createRequest('a', 'one'), 9 * HOUR_MS)).toBe(joined);
  });

  test('does not readmit a host that was removed', () => {
    const left = { ...admitHost(registry, createRequest('a', 'one'), 1), hosts: [first] };
    expect(() => admitHost(left, createRequest('a', 'one'), 2)).toThrow(/already used/);
  });

  test('cannot be replaced by the key of an existing member', () => {
    expect(() => admitHost(registry, createRequest('first', 'other'), 1)).toThrow(
      /unknown to the cluster/,
    );
    expect(() => admitHost(registry, createRequest('first', 'one'), 1)).toThrow(/as first/);
  });

  test("determines the host's roles, and gives each coord a new number", () => {
    const more = invited(invited(registry, 'two', { coord: true }), 'three', { master: true });
    const joined = ['one', 'two', 'three'].reduce(
      (previous, id) => admitHost(previous, createRequest(id, id), 1),
      more,
    );
    expect(joined.hosts.slice(1)).toMatchObject([
      { name: 'gpu', isTrusted: false, coords: [], masters: 0 },
      { name: 'gpu-2', isTrusted: true, coords: [4], masters: 0 },
      { name: 'gpu-3', isTrusted: true, coords: [], masters: 1 },
    ]);
  });

  test('is not consumed by a name conflict, or by a coord whose ports are taken', () => {
    const named = createRequest('a', 'one', { name: 'first', isNameExplicit: true });
    expect(() => admitHost(registry, named, 1)).toThrow(/another --name/);
    const busy = createRequest('a', 'one', { portError: 'port 4222' });
    const forCoord = invited(createRegistry(first), 'one', { coord: true });
    expect(() => admitHost(forCoord, busy, 1)).toThrow(/port 4222/);
    expect(admitHost(registry, busy, 1).hasJoined).toBe(true);
  });

  test('is refused to a coord or master without a current nats-server, but not to an agent', () => {
    const request = createRequest('a', 'one', { lacksNatsServer: true });
    const forMaster = invited(createRegistry(first), 'one', { master: true });
    expect(() => admitHost(forMaster, request, 1)).toThrow(/current nats-server/);
    expect(admitHost(registry, request, 1).hasJoined).toBe(true);
  });

  test('counts against a limit, and a full registry fits in its znode', () => {
    let full = createRegistry();
    const long = { name: 'n'.repeat(32), address: `${'a'.repeat(249)}.org` };
    const id = (index: number) => String(index).padStart(64, '0');
    for (let index = 0; index < limits.hosts; index += 1)
      full = admitHost(
        invited(full, id(index), { trustAccounts: true }),
        createRequest(`${index}`, id(index), long),
        1,
      );
    for (let index = 0; index < limits.hosts; index += 1) full = invited(full, id(-1 - index));
    expect(() => invited(full, 'more')).toThrow(/are open/);
    expect(() => admitHost(full, createRequest('more', id(-1)), 1)).toThrow(/reached its limit/);
    expect(JSON.stringify(full).length).toBeLessThan(limits.znodeDataBytes);
    expect(invited(full, 'later', {}, 26 * HOUR_MS).invitations).toHaveLength(1);
  });
});

test('trust in accounts is off by default, and a repeated grant changes no login', () => {
  const joined = admitHost(invited(createRegistry(first), 'a'), createRequest('key', 'a'), 1);
  const listNonces = (registry: HostRegistry) => [
    ...readAccountTrust(registry, 'root').nonces.values(),
  ];
  const trusted = setAccountTrust(joined, 'gpu', 'one');
  expect(listNonces(joined)).toEqual([]);
  expect(listNonces(setAccountTrust(trusted, 'gpu', 'two'))).toEqual(['one']);
  expect(listNonces(markLeaving(trusted, 'gpu', { now: false }))).toEqual(['one']);
  expect(listNonces(markLeaving(trusted, 'gpu', { now: true }))).toEqual([]);
  expect(() => setAccountTrust(joined, 'first', undefined)).toThrow(/always logs its accounts in/);
});

test('a host may leave only if a coord and a master remain', () => {
  const registry = createRegistry(first, createHost('b', [4], 0), createHost('c', [], 1));
  expect(() => markLeaving(registry, 'nobody', { now: false })).toThrow(/no host nobody/);
  const leaving = markLeaving(registry, 'first', { now: true });
  expect(() => markLeaving(leaving, 'b', { now: false })).toThrow(/no coord would be left/);
  expect(() => markLeaving(leaving, 'c', { now: false })).toThrow(/no master would be left/);
  expect(markLeaving(leaving, 'first', { now: false }).hosts[0]?.leaving).toEqual({ now: true });
  // Of a cancellation and the final step, the first that is written wins.
  const commit = (each: typeof registry) =>
    updateLeave(each, leaving.hosts[0]!.id, { isCommitted: true });
  expect(commit(cancelLeave(leaving, 'first'))).toEqual(registry);
  expect(() => cancelLeave(commit(leaving), 'first')).toThrow(/too late/);
});

test.each([
  ['two hosts', [[4]], [1, 2, 3, 4], []],
  ['three', [[4], [5]], [1, 2, 3, 4, 5], [2, 3]],
  ['three, of which one is not a member yet', [[4], [5]], [1, 2, 3, 4], []],
  ['three, after one coord has been removed', [[4], [5]], [1, 3, 4, 5], [3]],
  ['five', [[4], [5], [6], [7]], [1, 2, 3, 4, 5, 6, 7], []],
])('surplus coords of the first host: %s', (_, others, voters, surplus) => {
  const hosts = [first, ...others.map((coords) => createHost(`m${coords}`, coords, 0))];
  const members = voters.map((number) => ({ number, votes: true }));
  expect(findSurplusCoords(first, { hosts: hosts }, members)).toEqual(surplus);
});

test.each([
  ['b-000000-M12345678-S0', false, true],
  ['b-000000-0123456789abcdef-S0', false, true],
  ['b-000000-ffffff-M12345678-S0', false, false],
  ['agent-12-0123456789abcdef-S0', true, true],
  ['agent-1-x-123456-M12345678-S0', true, false],
])('finds the host of agent %s', (agentId, isFirst, isOwn) => {
  expect(isAgentOnHost({ id: 'b-000000' }, isFirst, agentId)).toBe(isOwn);
});

test.each(['GPU_7.lab.org', 'agent-1', 'agent', '', '---', 'ü'.repeat(70), 'x'.repeat(70)])(
  'a valid name is derived from the host name %j',
  (host) => expect(hostName.safeParse(deriveHostName(host)).success).toBe(true),
);

test.each(['10.0.0.1:4222', '0.0.0.0', '10.0.0', 'a b', '-a', '$(id)', ''])(
  '%j is not a valid address',
  (address) => expect(hostAddress.safeParse(address).success).toBe(false),
);

test.each(['10.0.0.1', 'fd00::1', 'head.lab.org'])(
  'a join token for %s survives a round trip',
  (host) => {
    const token = { secret: 's'.repeat(22), key: padKey('-'), host, port: 4224 };
    expect(parseJoinToken(` ${formatJoinToken(token)}\n`)).toEqual(token);
    expect(() => parseJoinToken(formatJoinToken(token).replace('ss', 's'))).toThrow(
      /^the join token is incomplete/,
    );
  },
);
