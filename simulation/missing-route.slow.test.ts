/** Whole clusters in which the hosts with NATS servers lose routes, and other hosts reach them all. */

import { expect, test } from 'vitest';
import { RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { followLeadingMaster } from '#actors/client/server-selector.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { NatsLink } from '#actors/framework/sdk/nats-link.ts';
import type { Ports } from '#actors/ports/actor.ts';
import { listServerProblems } from '#actors/testing/server-problems.ts';
import { pack } from '#protocol/core/codec.ts';
import { makeAgentNode } from './nodes/agent.ts';
import { makeCoordNode } from './nodes/coord.ts';
import { placeOnHosts } from './nodes/hosts.ts';
import { makeMasterNode } from './nodes/master.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from './nodes/node.ts';
import { LogOracle } from './oracles/log-oracle.ts';
import { World } from './world/world.ts';

const noop = () => undefined;

/** Host 1 has the coord and the leading master, and host 2 a standby. The agent uses server 3. */
function startCluster() {
  const world = new World({ seed: 1 });
  placeOnHosts(world, 3);
  const logOracle = new LogOracle(world.violations);
  const coord = makeCoordNode({
    world,
    logOracle,
    member: 1,
    members: 1,
    isObserver: false,
    hasGateway: false,
  });
  const masters = [1, 2].map((number) => makeMasterNode(world, number, logOracle));
  for (const { process } of [coord, ...masters]) {
    process.start();
    world.runForMs(2000);
  }
  const startOnServer3 = ({ process }: ClusterNode) => {
    const hosts = [3, 3];
    world.server.listHosts = () => hosts;
    process.start();
    hosts.splice(0, 2, 1, 2, 3);
    world.runForMs(2000);
  };
  const startClient = <Client>(name: string, create: (ports: Ports) => Client) => {
    let client!: Client;
    const node = makeClientNode(world, name, (ports) => {
      client = create(ports);
      return { start: noop, endTurn: noop, stop: noop };
    });
    startOnServer3(node);
    return { client, process: node.process };
  };
  const total = { cpus: 4, mem: 4096, disk: 10_000, gpus: 0, ports: [] };
  const agent = makeAgentNode({ world, number: 1, total, onStart: noop, onEnd: noop });
  startOnServer3(agent);
  const user = startClient('user', (ports) => {
    followLeadingMaster(ports);
    return new RequestMultiplexer(ports);
  });
  const request = (endpoint: string, body: object) => {
    let reply: Record<string, unknown> | undefined;
    user.client.request(`${CLUSTER}.${endpoint}`, pack(body), 1000, (outcome) => {
      if (outcome.kind === 'reply') reply = outcome.value;
    });
    world.runForMs(1000);
    return reply;
  };
  return { world, routes: world.server.routes, masters, agent, user, request, startClient };
}

test.each([
  { from: 1, to: 3, isOneWay: false },
  { from: 1, to: 3, isOneWay: true },
  { from: 3, to: 1, isOneWay: true },
])('a task keeps running, and its user sees it, after the cut %o', ({ from, to, isOneWay }) => {
  const { world, routes, request } = startCluster();
  const { taskId } = request('task.submit', { name: 'long', command: 'sleep 300' })!;
  const before = request('task.get', { taskId });
  expect(JSON.stringify(before)).toContain('"state":"TASK_RUNNING"');
  const events: string[] = [];
  world.server.onSent = (_, { subject }) =>
    subject.includes('.task.events.') && events.push(subject);
  routes.cut(from, to, { isOneWay });
  world.runForMs(70_000);
  expect(events).toEqual([]);
  expect(JSON.stringify(request('task.get', { taskId }))).toContain('"state":"TASK_RUNNING"');
  expect(world.violations.found).toEqual([]);
});

test('an agent finds a new leader to which its server has no route', () => {
  const { world, routes, masters, agent, request } = startCluster();
  routes.cut(2, 3);
  world.runForMs(10_000);
  expect(agent.process.natsHost).toBe(3);
  masters[0]!.process.crash('host');
  world.runForMs(15_000);
  expect(request('cluster.state', {})).toMatchObject({ agents: [{ state: 'active' }] });
});

test('an agent leaves the server of a leader that is cut off from the quorum', () => {
  const { world, routes, masters, request } = startCluster();
  const { process } = masters[0]!;
  process.crash('process');
  world.runForMs(8000);
  world.server.listHosts = () => [1];
  process.start();
  world.runForMs(2000);
  routes.cut(1, 2);
  routes.cut(1, 3);
  world.runForMs(15_000);
  expect(request('cluster.state', {})).toMatchObject({ agents: [{ state: 'active' }] });
});

test('nobody reconnects while the leader is paused, replaced or missing', () => {
  const { world, masters, agent, user } = startCluster();
  const startMs = world.nowMs;
  const [first, second] = masters.map(({ process }) => process);
  for (const step of [
    () => first!.pause(),
    () => first!.resume(),
    () => first!.crash('host'),
    () => second!.crash('process'),
  ]) {
    step();
    world.runForMs(8000);
  }
  for (const { process } of [agent, user]) expect(process.connectedAtMs).toBeLessThan(startMs);
});

test('an agent that is pinged sends no probe', () => {
  const { world } = startCluster();
  const requests: string[] = [];
  world.server.onSent = (from, { subject, reply }) =>
    from === 'agent1' && reply && requests.push(subject);
  world.runForMs(30_000);
  expect(requests).toEqual([]);
});

test('a framework subscribes again through another server', () => {
  const { world, routes, startClient } = startCluster();
  const { client, process } = startClient('framework', (ports) => {
    const link = new NatsLink(ports, {
      cluster: CLUSTER,
      info: { name: 'f', user: 'u', failover_timeout: 60 },
    });
    link.open();
    return link;
  });
  routes.cut(1, 3);
  world.runForMs(10_000);
  expect(process.natsHost).not.toBe(3);
  expect(client.state()).toBe('subscribed');
});

test('a session survives if its server reaches no coord', () => {
  const { world, routes, startClient } = startCluster();
  const { client } = startClient('session', (ports) => {
    const session = new SessionClient(ports, {
      cluster: CLUSTER,
      timeoutMs: 10_000,
      reopen: false,
    });
    session.open();
    return session;
  });
  const { session } = client;
  routes.cut(1, 3);
  world.runForMs(20_000);
  expect([client.state, client.session]).toEqual(['connected', session]);
});

test('the leader warns once of a route that both hosts report, until the reports end', () => {
  const { world, request } = startCluster();
  request('supervisors.unheard', { host: 'c', others: ['a'] });
  request('supervisors.unheard', { host: 'a', others: ['c'] });
  request('supervisors.unheard', { host: 1 });
  for (const endpoint of ['cluster.state', 'cluster.overview'])
    expect(request(endpoint, {})?.problems).toContainEqual(
      expect.objectContaining({ object: 'route/a/c' }),
    );
  expect(listServerProblems(request('cluster.state', {}))).toEqual([
    expect.stringContaining('hosts a and c'),
  ]);
  world.runForMs(5000);
  expect(listServerProblems(request('cluster.state', {}))).toEqual([]);
});

test('an agent that can only send gives up its launch, and returns after the repair', () => {
  const { world, masters, agent, request } = startCluster();
  request('task.submit', { name: 'running', command: 'sleep 300' });
  world.server.block(masters[0]!.name, agent.name);
  const late = { name: 'late', command: 'sleep 300', unreachableSeconds: 30 };
  const { taskId } = request('task.submit', late)!;
  world.runForMs(70_000);
  expect(request('task.get', { taskId })).toMatchObject({ state: 'TASK_QUEUED' });
  world.server.healPartitions();
  world.runForMs(10_000);
  expect(request('task.get', { taskId })).toMatchObject({ state: 'TASK_RUNNING' });
});
