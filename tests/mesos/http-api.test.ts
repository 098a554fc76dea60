/**
 * Behaviour common to all HTTP routes: redirects to the leader, loss of leadership, and
 * authentication.
 */
import { expect, test } from 'vitest';
import { VirtualCluster } from './virtual-cluster.ts';

const path = '/api/v1/scheduler';
const framework_info = { user: 'root', name: 'a', failover_timeout: 600 };
const subscription = { path, body: { type: 'SUBSCRIBE', subscribe: { framework_info } } };

function startTwoMasters() {
  const cluster = new VirtualCluster({ masters: 2, agents: 1 });
  const { leader } = cluster;
  return { cluster, leader, other: cluster.masters.find((master) => master !== leader)! };
}

test('a standby redirects to the leader, and keeps the host name of the request', () => {
  const { cluster, leader, other } = startTwoMasters();
  const headers = { Host: `box:${other.port}` };
  const target = `/master${path}/a%20%3F?b=c%26d&e=f`;
  expect(cluster.request({ path: target, headers }, other)).toMatchObject({
    status: 307,
    headers: { location: `//box:${leader.port}${target}` },
  });
  for (const master of cluster.masters)
    expect(cluster.request({ path: '/redirect' }, master).headers.location).toBe(
      `//localhost:${leader.port}`,
    );
  const statuses = ['/', '/health', '/version', '/none'].map(
    (path) => cluster.request({ path }, other).status,
  );
  expect(statuses).toEqual([200, 200, 200, 404]);
});

test('a restarted master redirects to the new leader, not to itself', () => {
  const { cluster, leader, other } = startTwoMasters();
  leader.process.crash('process');
  leader.process.start();
  cluster.run(500);
  expect(cluster.request(subscription, leader).headers.location).toBe(
    `//localhost:${other.port}${path}`,
  );
});

test('a leader that was paused ends its streams, and redirects to the new leader', () => {
  const { cluster, leader, other } = startTwoMasters();
  const stream = cluster.request(subscription);
  leader.process.pause();
  expect(cluster.leader).toBe(other);
  const late = cluster.send(subscription, leader);
  cluster.run(100);
  leader.process.resume();
  cluster.run(10_000);
  expect([stream.isEnded, late.isEnded, late.isStream]).toEqual([true, true, false]);
  expect(cluster.request(subscription, leader).headers.location).toBe(
    `//localhost:${other.port}${path}`,
  );
});

test('a request waits while the leader is briefly cut off from the quorum, then times out', () => {
  const cluster = new VirtualCluster({ agents: 0 });
  const { leader, coord } = cluster;
  const sendWhileCutOff = () => {
    coord.process.pause();
    cluster.until(() => !leader.process.actor!.state().endsWith('serving'));
    const response = cluster.send(subscription, leader);
    cluster.run(10);
    return response;
  };
  const first = sendWhileCutOff();
  coord.process.resume();
  cluster.run(1000);
  const second = sendWhileCutOff();
  cluster.run(6000);
  expect([first.status, second.status]).toEqual([200, 503]);
});

test.each([
  [202, 'the write commits', (cluster: VirtualCluster) => cluster.coord.process.resume()],
  [503, 'leadership ends', (cluster: VirtualCluster) => cluster.masters[0]!.process.stop()],
])('a response waits for its write, and is %i when %s', (status, _, proceed) => {
  const cluster = new VirtualCluster({ agents: 0 });
  const stream = cluster.request(subscription);
  cluster.run(100);
  cluster.coord.process.pause();
  const response = cluster.send({
    path,
    headers: {
      'Content-Type': 'application/json',
      'Mesos-Stream-Id': stream.headers['mesos-stream-id']!,
    },
    body: { type: 'TEARDOWN', framework_id: stream.events()[0].subscribed.framework_id },
  });
  cluster.run(300);
  expect(response.status).toBeUndefined();
  proceed(cluster);
  cluster.until(() => response.hasArrived);
  expect(response.status).toBe(status);
});

test('with passwords configured, only the listed routes are public', () => {
  const http = { host: '127.0.0.1', port: 0, credentials: [{ principal: 'anna', secret: 'a' }] };
  const cluster = new VirtualCluster({ masters: 2, agents: 1, master: { http }, agent: { http } });
  const open = [...cluster.masters, ...cluster.agents].map((server) =>
    cluster
      .request({ path: '/help' }, server)
      .text.match(/(?<=href=")[^"]+/g)!
      .filter((path) => cluster.request({ path }, server).status !== 401),
  );
  const masterRoutes = ['/', '/health', '/help', '/ready', '/redirect', '/version'];
  // The executor API and `/files` have their own authentication.
  expect(open).toEqual([
    masterRoutes,
    masterRoutes,
    ['/', '/api/v1/executor', '/files', '/health', '/help', '/ready', '/task', '/version'],
  ]);
  expect(cluster.request(subscription).headers['www-authenticate']).toBe(
    'Basic realm="mesos-master-scheduler"',
  );
  const headers = { 'Content-Type': 'application/json', Authorization: `Basic ${btoa('anna:a')}` };
  expect(cluster.request({ ...subscription, headers }).status).toBe(200);
});
