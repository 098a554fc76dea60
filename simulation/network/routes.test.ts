/** Apart from the times, the expected behaviour is that of nats-server 2.9.10 and 2.15.3. */
import { expect, test } from 'vitest';
import { Lifetime } from '../core/lifetime.ts';
import { World } from '../world/world.ts';
import { SimulatedConnection } from './connection.ts';

function setUp() {
  const world = new World({ seed: 1 });
  world.server.routes.setHostCount(3);
  const connect = (node: string, ...hosts: number[]) => {
    const options = { node, inbox: node, hosts };
    const connection = new SimulatedConnection(world.server, new Lifetime(node), options);
    const heard: (string | number)[] = [];
    connection.subscribe(`${node}.*`, ({ subject, status }) => heard.push(status ?? subject));
    connection.subscribe('work', () => heard.push('work'), { queue: 'workers' });
    world.runForMs(10);
    const send = (subject: string) => {
      connection.publish(subject, new Uint8Array(0), { reply: `${node}.reply` });
      world.runForMs(10);
    };
    return { connection, heard, send };
  };
  const { routes } = world.server;
  return { world, routes, connect, a: connect('a', 1), b: connect('b', 2), c: connect('c', 3) };
}

test('a stalled route is silent, is not bypassed, and delivers in order after a repair', () => {
  const { world, routes, a, b, c } = setUp();
  const repair = routes.cut(1, 3);
  for (const subject of ['c.1', 'c.2', 'b.1']) a.send(subject);
  expect([a.heard, b.heard, c.heard]).toEqual([[], ['b.1'], []]);
  repair();
  world.runForMs(2000);
  expect(c.heard).toEqual(['c.1', 'c.2']);
});

test('a stalled route announces no new subscription', () => {
  const { routes, a, connect } = setUp();
  routes.cut(1, 3);
  connect('d', 3);
  a.send('d.1');
  expect(a.heard).toEqual([503]);
});

test('a closed route loses what waited, and has no responders until every cut is repaired', () => {
  const { world, routes, a, c } = setUp();
  const repairs = [routes.cut(1, 3), routes.cut(3, 1)];
  a.send('c.lost');
  world.runForMs(5000);
  for (const [index, repair] of repairs.entries()) {
    repair();
    world.runForMs(2000);
    a.send(`c.${index}`);
  }
  expect([a.heard, c.heard]).toEqual([[503], ['c.1']]);
});

test('a queue group loses a share of its messages until the route is closed', () => {
  const { world, routes, a, b } = setUp();
  const countDelivered = () => {
    for (let count = 0; count < 50; count++) a.send('work');
    return a.heard.splice(0).length + b.heard.splice(0).length;
  };
  routes.cut(1, 3);
  expect(countDelivered()).toBeLessThan(50);
  world.runForMs(5000);
  expect(countDelivered()).toBe(50);
});

test('a one-way cut soon stalls the other direction', () => {
  const { world, routes, a, c } = setUp();
  routes.cut(1, 3, { isOneWay: true });
  c.send('a.1');
  world.runForMs(1000);
  c.send('a.2');
  expect(a.heard).toEqual(['a.1']);
});

test.each([false, true])(
  'only a client with other servers leaves a stopped one (silent: %s)',
  (isSilent) => {
    const { world, a, b, c, connect } = setUp();
    const remote = connect('remote', 2, 3);
    const local = remote.connection.host === 2 ? b : c;
    world.server.stop([remote.connection.host], { isSilent });
    world.runForMs(6000);
    a.send('remote.1');
    expect([remote.heard, local.connection.isConnected()]).toEqual([['remote.1'], false]);
    world.server.start();
    world.runForMs(2000);
    local.send('a.1');
    expect(a.heard).toEqual(['a.1']);
  },
);
