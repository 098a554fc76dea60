/** What all routes have in common: the way to the leader, the end of a term, passwords. */
import { expect, test } from 'vitest';
import { VirtualCluster } from './virtual-cluster.ts';

const path = '/api/v1/scheduler';
const framework_info = { user: 'root', name: 'a', failover_timeout: 600 };
const subscription = { path, body: { type: 'SUBSCRIBE', subscribe: { framework_info } } };

function twoMasters() {
  const cluster = new VirtualCluster({ masters: 2, agents: 1 });
  const { leader } = cluster;
  return { cluster, leader, other: cluster.masters.find((master) => master !== leader)! };
}

test('a master that does not lead redirects, under the name by which it was asked', () => {
  const { cluster, leader, other } = twoMasters();
  const headers = { Host: `box:${other.port}` };
  const target = `/master${path}/a%20%3F?b=c%26d&e=f`;
  expect(cluster.ask({ path: target, headers }, other)).toMatchObject({
    status: 307,
    headers: { location: `//box:${leader.port}${target}` },
  });
  for (const master of cluster.masters)
    expect(cluster.ask({ path: '/redirect' }, master).headers.location).toBe(
      `//localhost:${leader.port}`,
    );
  const statuses = ['/', '/health', '/version', '/none'].map(
    (path) => cluster.ask({ path }, other).status,
  );
  expect(statuses).toEqual([200, 200, 200, 404]);
});

test('one that is started again leads nobody in a circle, but to the next leader', () => {
  const { cluster, leader, other } = twoMasters();
  leader.process.crash('process');
  leader.process.start();
  cluster.run(500);
  expect(cluster.ask(subscription, leader).headers.location).toBe(
    `//localhost:${other.port}${path}`,
  );
});

test('one that has stood still ends its streams, and leads to the next leader', () => {
  const { cluster, leader, other } = twoMasters();
  const stream = cluster.ask(subscription);
  leader.process.pause();
  expect(cluster.leader).toBe(other);
  const late = cluster.send(subscription, leader);
  cluster.run(100);
  leader.process.resume();
  cluster.run(10_000);
  expect([stream.isEnded, late.isEnded, late.isStream]).toEqual([true, true, false]);
  expect(cluster.ask(subscription, leader).headers.location).toBe(
    `//localhost:${other.port}${path}`,
  );
});

test('a request waits for a leader that has not heard the quorum for a moment, but not for ever', () => {
  const cluster = new VirtualCluster({ agents: 0 });
  const { leader, coord } = cluster;
  const askWhileUnsure = () => {
    coord.process.pause();
    cluster.until(() => !leader.process.actor!.state().endsWith('serving'));
    const answer = cluster.send(subscription, leader);
    cluster.run(10);
    return answer;
  };
  const first = askWhileUnsure();
  coord.process.resume();
  cluster.run(1000);
  const second = askWhileUnsure();
  cluster.run(6000);
  expect([first.status, second.status]).toEqual([200, 503]);
});

test.each([
  [202, 'the write is decided', (cluster: VirtualCluster) => cluster.coord.process.resume()],
  [503, 'the term ends', (cluster: VirtualCluster) => cluster.masters[0]!.process.stop()],
])('an answer waits for its write, and is %i when %s', (status, _, goOn) => {
  const cluster = new VirtualCluster({ agents: 0 });
  const stream = cluster.ask(subscription);
  cluster.run(100);
  cluster.coord.process.pause();
  const answer = cluster.send({
    path,
    headers: {
      'Content-Type': 'application/json',
      'Mesos-Stream-Id': stream.headers['mesos-stream-id']!,
    },
    body: { type: 'TEARDOWN', framework_id: stream.events()[0].subscribed.framework_id },
  });
  cluster.run(300);
  expect(answer.status).toBeUndefined();
  goOn(cluster);
  cluster.until(() => answer.hasCome);
  expect(answer.status).toBe(status);
});

test('where passwords are set, only these of all routes are answered without one', () => {
  const http = { host: '127.0.0.1', port: 0, credentials: [{ principal: 'anna', secret: 'a' }] };
  const cluster = new VirtualCluster({ masters: 2, agents: 1, master: { http }, agent: { http } });
  const open = [...cluster.masters, ...cluster.agents].map((server) =>
    cluster
      .ask({ path: '/help' }, server)
      .text.match(/(?<=href=")[^"]+/g)!
      .filter((path) => cluster.ask({ path }, server).status !== 401),
  );
  const ofMaster = ['/', '/health', '/help', '/redirect', '/version'];
  // Executors, and those who fetch files, bring proofs of their own.
  expect(open).toEqual([
    ofMaster,
    ofMaster,
    ['/', '/api/v1/executor', '/files', '/health', '/help', '/version'],
  ]);
  expect(cluster.ask(subscription).headers['www-authenticate']).toBe(
    'Basic realm="mesos-master-scheduler"',
  );
  const headers = { 'Content-Type': 'application/json', Authorization: `Basic ${btoa('anna:a')}` };
  expect(cluster.ask({ ...subscription, headers }).status).toBe(200);
});
