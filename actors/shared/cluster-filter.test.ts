import { expect, test } from 'vitest';
import { readKeyring } from '#protocol/auth/keyring.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import type { Delivery } from '../ports/actor.ts';
import { VirtualWorld } from '../testing/virtual-world.ts';
import { ClusterFilter, type ServerIdentity } from './cluster-filter.ts';

const PAYLOAD = Uint8Array.of(1);

function startServer(world: VirtualWorld, identity: ServerIdentity) {
  const ports = world.ports(identity.name, { noEcho: true });
  const filter = new ClusterFilter(ports, identity);
  const transport = filter.wrap(ports.transport);
  const received: Delivery[] = [];
  for (const subject of ['mz.>', transport.inbox])
    transport.subscribe(subject, (delivery) => received.push(delivery));
  return { filter, transport, received };
}

const rotated = () => ({ ...readKeyring('next'), known: ['secret', 'next'] });

test.each([
  ['the same id', { clusterId: 'a', digest: 'secret' }, true],
  ['the same id and a wrong secret', { clusterId: 'a', digest: 'wrong' }, true],
  ['no id and the same secret', { digest: 'secret' }, true],
  ['no id and a rotated secret', { digest: rotated }, true],
  ['the id of a restored copy', { clusterId: 'b', digest: 'secret' }, false],
  ['another id and no secret', { clusterId: 'b' }, false],
  ['no id and another secret', { digest: 'other' }, false],
])('a peer with %s', (_, identity, isOwn) => {
  const world = new VirtualWorld();
  const servers = [
    startServer(world, { name: 'one', clusterId: 'a', digest: 'secret' }),
    startServer(world, { name: 'other', ...identity }),
  ];
  const subjects = ['quorum.all', 'agent.all', 'history.all', 'secrets.all', 'submissions.all'];
  for (const { transport } of servers)
    for (const subject of subjects) transport.publish(`mz.${subject}`, PAYLOAD);
  world.run(10);
  for (const { received, filter } of servers) {
    expect(received).toHaveLength(isOwn ? subjects.length : 0);
    expect(filter.listProblems()).toHaveLength(isOwn ? 0 : 1);
  }
});

test('a requester learns who has ignored it, until that server is silent', () => {
  const world = new VirtualWorld();
  const master = startServer(world, { name: 'master-1', clusterId: 'a' });
  const coord = startServer(world, { name: 'coord-1', clusterId: 'b' });
  master.transport.publish('mz.session.open', PAYLOAD, { reply: master.transport.inbox });
  world.run(10);
  expect([...master.received, ...coord.received]).toEqual([]);
  expect(master.filter.listProblems().map(formatProblem).join()).toMatch(
    /^the cluster a .* the cluster b \(coord-1\)/,
  );
  world.run(20_000);
  expect(master.filter.listProblems()).toEqual([]);
});

test('the warning about a server with a wrong secret names that setting', () => {
  const world = new VirtualWorld();
  const master = startServer(world, { name: 'master-1', clusterId: 'a', digest: 'secret' });
  const agent = startServer(world, { name: 'worker', digest: 'mistyped' });
  agent.transport.publish('mz.agent.request.leader', PAYLOAD);
  world.run(10);
  expect(master.filter.listProblems().map(formatProblem).join()).toMatch(
    /ignores worker.*MESOZOO_SYSTEM_SECRET/,
  );
});

test('a client sees no header, is always heard without one, and cannot raise a warning', () => {
  const world = new VirtualWorld();
  const master = startServer(world, { name: 'master-1', clusterId: 'a' });
  const { transport: client } = world.ports('client');
  const senders: unknown[] = [];
  for (const subject of ['mz.task.events.*', client.inbox])
    client.subscribe(subject, ({ sender }) => senders.push(sender));
  master.transport.publish('mz.task.events.t', PAYLOAD);
  master.transport.publish(client.inbox, PAYLOAD, { reply: 'mz.framework.alive.s' });
  client.publish('mz.task.submit', PAYLOAD);
  client.publish('mz.task.submit', PAYLOAD, { sender: 'b//client', reply: 'mz.task.events.t' });
  world.run(10);
  expect(senders).toEqual([undefined, undefined]);
  expect(master.received).toHaveLength(1);
  expect(master.filter.listProblems()).toEqual([]);
});
