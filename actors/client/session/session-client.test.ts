import { describe, expect, test } from 'vitest';
import type { SessionState } from '#machines/quorum/session.ts';
import { pack } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Fate } from '#simulation/network/server.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import type { CoordClientOptions, Result } from '../contract.ts';
import { FakeCoord } from '../testing/fake-coord.ts';
import { SessionClient } from './session-client.ts';

function setUp(options: Partial<CoordClientOptions> = {}, members = 3) {
  const world = new VirtualWorld();
  const coord = new FakeCoord(world, members);
  const ports = world.ports('client');
  const client = new SessionClient(ports, {
    cluster: 'mz',
    timeoutMs: 6_000,
    reopen: false,
    ...options,
  });
  const states: SessionState[] = [];
  client.onState((state) => states.push(state));
  const events: string[] = [];
  client.onEvent((event) => events.push(`${event.type} ${event.path}`));
  client.open();
  world.runUntil(() => client.state === 'connected');
  return { world, coord, ports, client, states, events };
}
type World = ReturnType<typeof setUp>;

/** Sends requests and records each result as `ok` or the error code. */
function createRecorder(client: SessionClient) {
  const results: string[] = [];
  const record =
    (what: string) =>
    (result: Result<unknown>): void => {
      results.push(`${what} ${result.ok ? 'ok' : result.error.code}`);
    };
  return {
    answers: results,
    create: (path: string) => client.request('create', { path }, record(path)),
    get: (path: string) => client.request('get', { path }, record(`get ${path}`)),
  };
}

/** Drops, duplicates or delays the nth message whose subject matches. */
function once(subject: RegExp, fate: Fate, nth = 1): VirtualWorld['intercept'] {
  let seen = 0;
  return (message) => (subject.test(message.subject) && ++seen === nth ? fate : 'deliver');
}

const acl = (scheme: string, id: string) => ({ permissions: 31, scheme, id });

const paths = ['/a', '/b', '/c', '/d', '/e'];
const allOk = paths.map((path) => `${path} ok`);
const inOrder = paths.map((path, index) => `${index + 1} create ${path}`);

describe('writes are applied once, in order, and answered with their own reply', () => {
  const faults: Record<string, (set: World) => void> = {
    'nothing goes wrong': () => undefined,
    'the first request is lost': ({ world }) => {
      world.intercept = once(/\.create$/, 'lose');
    },
    'a request in the middle is lost': ({ world }) => {
      world.intercept = once(/\.create$/, 'lose', 3);
    },
    'a reply is lost': ({ world }) => {
      world.intercept = once(/^_INBOX\.client\./, 'lose', 2);
    },
    'every reply is lost once': ({ world }) => {
      let lost = 0;
      world.intercept = ({ to }) => (to === 'client' && lost++ < paths.length ? 'lose' : 'deliver');
    },
    'every message comes twice': ({ world }) => {
      world.intercept = () => 'repeat';
    },
    'a request overtakes another': ({ world }) => {
      world.intercept = once(/\.create$/, { delayMs: 30 }, 2);
    },
    'the owner is killed before the requests': ({ coord, client }) => {
      coord.kill(coord.findOwner(client.session!));
    },
    'the owner falls silent': ({ world, coord, client }) => {
      const silent = `coord${coord.findOwner(client.session!)}`;
      world.intercept = ({ from, to }) => (from === silent || to === silent ? 'lose' : 'deliver');
    },
    'the quorum is down for a while': ({ world, coord }) => {
      const untilMs = world.clock.monotonicMs() + 3_000;
      coord.refuse = () => (world.clock.monotonicMs() < untilMs ? 'UNAVAILABLE' : undefined);
    },
    'NATS is down for a while': ({ world, ports }) => {
      ports.transport.setConnected(false);
      world.clock.after(2_000, () => ports.transport.setConnected(true));
    },
    'the owner is cut off from the quorum, and says so': ({ coord, client }) => {
      const cutOff = coord.findOwner(client.session!);
      coord.refuse = (_name, _request, member) => (member === cutOff ? 'UNAVAILABLE' : undefined);
    },
    'the owner is cut off from the quorum, and answers pings': ({ world, coord, client }) => {
      const cutOff = coord.findOwner(client.session!);
      world.intercept = ({ to, subject }) =>
        to === `coord${cutOff}` && !subject.endsWith('.ping') ? 'lose' : 'deliver';
    },
    'the session was moved behind its back': ({ coord, client }) => {
      const session = coord.sessions.get(client.session!)!;
      session.owner = (session.owner % 3) + 1;
      session.incarnation += 5;
    },
  };
  test.each(Object.entries(faults))('%s', (_name, fault) => {
    const set = setUp();
    const { answers, create } = createRecorder(set.client);
    fault(set);
    for (const path of paths) create(path);
    set.world.runUntil(() => answers.length >= paths.length);
    set.world.run(5_000);
    expect(answers).toEqual(allOk);
    expect(set.coord.applied).toEqual(inOrder);
    expect(set.client.state).toBe('connected');
  });

  test('the owner is killed after applying a write and before replying', () => {
    const set = setUp();
    const { answers, create } = createRecorder(set.client);
    set.world.intercept = ({ to }) => (to === 'client' ? 'lose' : 'deliver');
    for (const path of paths) create(path);
    set.world.run(20);
    expect(set.coord.applied).toEqual(inOrder);
    set.coord.kill(set.coord.findOwner(set.client.session!));
    set.world.intercept = () => 'deliver';
    set.world.runUntil(() => answers.length === paths.length);
    expect(answers).toEqual(allOk);
    expect(set.coord.applied).toEqual(inOrder);
  });

  test('half of all messages are lost, and owners are killed and restarted', () => {
    const set = setUp({ timeoutMs: 60_000 });
    let number = 1;
    set.world.intercept = () => {
      number = (number * 48_271) % 2_147_483_647;
      return number % 2 === 0 ? 'lose' : number % 5 === 0 ? { delayMs: number % 100 } : 'deliver';
    };
    const { answers, create } = createRecorder(set.client);
    const wanted: string[] = [];
    for (let round = 0; round < 10; round++) {
      for (let each = 0; each < 20; each++) {
        wanted.push(`/n${round}-${each}`);
        create(`/n${round}-${each}`);
      }
      set.coord.kill((round % 3) + 1);
      set.world.run(700);
      set.coord.start((round % 3) + 1);
    }
    set.world.runUntil(() => answers.length === wanted.length, 600_000);
    expect(answers).toEqual(wanted.map((path) => `${path} ok`));
    expect(set.coord.applied).toEqual(wanted.map((path, index) => `${index + 1} create ${path}`));
  });

  test('writes beyond the window are sent in order as it advances', () => {
    const set = setUp();
    const { answers, create } = createRecorder(set.client);
    const many = Array.from(
      { length: limits.sessionOutstanding + 500 },
      (_, index) => `/m${index}`,
    );
    for (const path of many) create(path);
    let sent = 0;
    set.world.intercept = ({ subject }) => {
      if (subject.endsWith('.create')) sent += 1;
      return 'deliver';
    };
    set.world.runUntil(() => answers.length === many.length);
    expect(sent).toBe(756); // the calls themselves sent the first window
    expect(answers).toEqual(many.map((path) => `${path} ok`));
  });
});

describe('a rejected write leaves no gap in the numbers', () => {
  test.each(['BAD_REQUEST', 'INTERNAL', 'INVALID_ACL'] as const)(
    'when the owner rejects it with %s without applying it',
    (code) => {
      const { world, coord, client } = setUp();
      const { answers, create } = createRecorder(client);
      coord.refuse = (_name, request) => (request.path === '/b' ? code : undefined);
      for (const path of ['/a', '/b', '/c']) create(path);
      world.runUntil(() => answers.length === 3);
      expect(answers).toEqual(['/a ok', `/b ${code}`, '/c ok']);
      expect(coord.applied).toEqual(['1 create /a', '2 multi', '3 create /c']);
    },
  );

  test.each(['BAD_REQUEST', 'BAD_PATH', 'INVALID_ACL'] as const)(
    'when the tree rejects it with %s and consumes its number',
    (code) => {
      const { world, coord, client } = setUp();
      const { answers, create } = createRecorder(client);
      coord.deny = (_name, request) => (request.path === '/b' ? code : undefined);
      for (const path of ['/a', '/b', '/c']) create(path);
      world.runUntil(() => answers.length === 3);
      expect(answers).toEqual(['/a ok', `/b ${code}`, '/c ok']);
      expect(coord.applied).toEqual(['1 create /a', '2 create /b', '3 create /c']);
      world.run(30_000);
      expect(client.state).toBe('connected');
      expect(coord.applied).toHaveLength(3);
    },
  );

  test('when a faulty owner does not consume its number at first', () => {
    const { world, coord, client } = setUp();
    const { answers, create } = createRecorder(client);
    let faults = 3;
    coord.refuse = (name, request) =>
      request.path === '/b' || (name === 'multi' && faults-- > 0) ? 'INTERNAL' : undefined;
    for (const path of ['/a', '/b', '/c']) create(path);
    world.runUntil(() => answers.length === 3);
    expect(answers).toEqual(['/a ok', '/b INTERNAL', '/c ok']);
    expect(coord.applied).toEqual(['1 create /a', '2 multi', '3 create /c']);
  });

  test('a read that does not fit into a message fails, and the session goes on', () => {
    const { world, client } = setUp();
    const { answers, create } = createRecorder(client);
    const paths = Array(1000).fill(`/${'a'.repeat(3000)}`);
    client.request('get.bulk', { paths }, (result) =>
      answers.push(result.ok ? 'ok' : result.error.code),
    );
    create('/after');
    world.runUntil(() => answers.length === 2);
    expect(answers.toSorted()).toEqual(['/after ok', 'PAYLOAD_TOO_LARGE']);
  });

  test.each([
    ['a path that is not one', { path: 'a' }, 'BAD_PATH'],
    ['an unknown field', { path: '/a', color: 'red' }, 'UNKNOWN_FIELD'],
    ['a wrong type', { path: '/a', ephemeral: 'yes' }, 'BAD_REQUEST'],
    [
      'too much data',
      { path: '/a', data: 'x'.repeat(limits.znodeDataBytes + 1) },
      'PAYLOAD_TOO_LARGE',
    ],
    ['a number of its own', { path: '/a', number: 7 }, 'BAD_REQUEST'],
    ['an unknown scheme', { path: '/a', acl: [acl('host', 'here')] }, 'INVALID_ACL'],
    ['a digest that is none', { path: '/a', acl: [acl('digest', 'me')] }, 'INVALID_ACL'],
    ['a world of somebody', { path: '/a', acl: [acl('world', 'me')] }, 'INVALID_ACL'],
  ] as const)('%s is rejected before it gets a number', (_name, request, code) => {
    const { world, coord, client } = setUp();
    const { answers, create } = createRecorder(client);
    client.request('create', request as never, (result) =>
      answers.push(result.ok ? 'ok' : result.error.code),
    );
    expect(answers).toEqual([]); // never synchronously
    create('/after');
    world.runUntil(() => answers.length === 2);
    expect(answers).toEqual([code, '/after ok']);
    expect(coord.applied).toEqual(['1 create /after']);
  });

  test.each([
    ['acl.set', { path: '/', acl: [acl('ip', 'x')] }],
    ['multi', { operations: [{ op: 'create', path: '/a', acl: [acl('ip', 'x')] }] }],
  ] as const)('an invalid ACL in %s is rejected before it gets a number', (name, request) => {
    const { world, coord, client } = setUp();
    const codes: string[] = [];
    client.request(name, request as never, (result) =>
      codes.push(result.ok ? 'ok' : result.error.code),
    );
    world.runUntil(() => codes.length === 1);
    expect(codes).toEqual(['INVALID_ACL']);
    expect(coord.applied).toEqual([]);
  });

  test('an error from the tree is an ordinary reply', () => {
    const { world, coord, client } = setUp();
    const { answers, create } = createRecorder(client);
    for (const path of ['/a', '/a', '/none/x', '/c']) create(path);
    world.runUntil(() => answers.length === 4);
    expect(answers).toEqual(['/a ok', '/a NODE_EXISTS', '/none/x NO_NODE', '/c ok']);
    expect(coord.applied).toHaveLength(4);
  });
});

describe('reads', () => {
  test('see all earlier writes despite message loss', () => {
    const { world, client } = setUp();
    const { answers, create, get } = createRecorder(client);
    world.intercept = once(/\.create$/, 'lose');
    create('/a');
    get('/a');
    create('/b');
    get('/b');
    world.runUntil(() => answers.length === 4);
    expect(answers.filter((result) => result.endsWith('ok'))).toHaveLength(4);
    expect(answers.indexOf('/a ok')).toBeLessThan(answers.indexOf('get /a ok'));
    expect(answers.indexOf('/b ok')).toBeLessThan(answers.indexOf('get /b ok'));
  });

  test('are resent to the next owner', () => {
    const { world, coord, client } = setUp();
    const { answers, get } = createRecorder(client);
    const owner = `coord${coord.findOwner(client.session!)}`;
    world.intercept = ({ from }) => (from === owner ? 'lose' : 'deliver');
    get('/');
    world.runUntil(() => answers.length === 1);
    expect(answers).toEqual(['get / ok']);
  });

  test('fail with the last error if the quorum is not back by their deadline', () => {
    const { world, coord, client } = setUp({ timeoutMs: 60_000 });
    const { answers, get } = createRecorder(client);
    coord.refuse = () => 'UNAVAILABLE';
    get('/');
    world.run(limits.requestDeadlineMs + 500);
    expect(answers).toEqual(['get / UNAVAILABLE']);
    for (const id of [1, 2, 3]) coord.kill(id);
    get('/');
    world.run(limits.requestDeadlineMs + 500);
    expect(answers).toEqual(['get / UNAVAILABLE', 'get / TIMEOUT']);
  });
});

describe('the session', () => {
  test('is kept alive by pings, which renew its lease', () => {
    const { world, client, states } = setUp();
    world.run(60_000);
    expect(states).toEqual(['connecting', 'connected']);
    expect(world.clock.monotonicMs() - client.confirmedMs).toBeLessThan(2_000);
  });

  test('expires when the quorum says so, and fails all pending requests', () => {
    const { world, coord, client, states } = setUp();
    const { answers, create, get } = createRecorder(client);
    world.intercept = ({ to }) => (to === 'client' ? 'lose' : 'deliver');
    create('/a');
    get('/a');
    world.run(50);
    coord.end(client.session!);
    world.intercept = () => 'deliver';
    world.runUntil(() => answers.length === 2);
    expect(answers).toEqual(['/a SESSION_EXPIRED', 'get /a SESSION_EXPIRED']);
    expect(states.at(-1)).toBe('expired');
    create('/late');
    world.run(10);
    expect(answers.at(-1)).toBe('/late SESSION_EXPIRED');
  });

  test('reports an indefinite error for a write that was in flight when it expired', () => {
    const { world, coord, client } = setUp();
    const definite: boolean[] = [];
    world.intercept = ({ to }) => (to === 'client' ? 'lose' : 'deliver');
    client.request('create', { path: '/a' }, (result) => {
      if (!result.ok) definite.push(result.error.definite, result.error.toBody().definite);
    });
    world.run(50);
    coord.end(client.session!);
    world.intercept = () => 'deliver';
    world.runUntil(() => client.state === 'expired');
    world.run(1);
    expect(definite).toEqual([false, false]);
  });

  test('learns of its expiry from the event immediately', () => {
    const { world, coord, client } = setUp();
    coord.expire(client.session!);
    world.run(10);
    expect(client.state).toBe('expired');
  });

  test('does not treat silence as expiry', () => {
    const { world, coord, client, states } = setUp();
    for (const id of [1, 2, 3]) coord.kill(id);
    world.run(120_000);
    expect(states).toEqual(['connecting', 'connected', 'suspended']);
    coord.start(2);
    world.runUntil(() => client.state === 'connected');
  });

  test('retries unanswered attaches often before it would expire, and backs off afterwards', () => {
    const { world, coord, client } = setUp({ timeoutMs: 4_000 });
    const attemptsAtMs: number[] = [];
    world.intercept = ({ subject }) => {
      if (subject !== 'mz.session.open') return 'deliver';
      attemptsAtMs.push(world.clock.monotonicMs());
      return 'lose';
    };
    coord.kill(coord.findOwner(client.session!));
    world.run(30_000);
    const inTime = attemptsAtMs.filter((atMs) => atMs < client.confirmedMs + client.timeoutMs);
    expect(inTime.length).toBeGreaterThanOrEqual(5);
    expect(attemptsAtMs.at(-1)! - attemptsAtMs.at(-2)!).toBeGreaterThanOrEqual(1_500);
  });

  test('is reopened after an expiry if `reopen` is set', () => {
    const { world, coord, client, states } = setUp({ reopen: true });
    const first = client.session;
    coord.expire(first!);
    world.runUntil(() => states.length === 5);
    expect(states).toEqual(['connecting', 'connected', 'suspended', 'expired', 'connecting']);
    world.runUntil(() => client.state === 'connected');
    expect(client.session).not.toBe(first);
    const { answers, create } = createRecorder(client);
    create('/a');
    world.runUntil(() => answers.length === 1);
    expect(coord.applied).toEqual(['1 create /a']);
  });

  test('closes after its in-flight writes, and is then gone from the quorum', () => {
    const { world, coord, client } = setUp();
    const { answers, create } = createRecorder(client);
    world.intercept = once(/\.create$/, 'lose');
    create('/a');
    let closed = false;
    client.close(() => {
      closed = true;
    });
    create('/refused');
    world.runUntil(() => closed);
    expect(answers).toEqual(['/refused UNAVAILABLE', '/a ok']);
    expect(coord.sessions.size).toBe(0);
    expect(client.state).toBe('closed');
    expect(world.listSubjects('client')).toEqual([]);
  });

  test('closes in bounded time when no coord responds', () => {
    const { world, coord, client } = setUp();
    const { answers, create } = createRecorder(client);
    for (const id of [1, 2, 3]) coord.kill(id);
    create('/a');
    let closed = false;
    client.close(() => {
      closed = true;
    });
    world.run(5_000);
    expect(closed).toBe(true);
    expect(answers).toEqual(['/a CONNECTION_LOST']);
  });

  test('limits pending requests by number and by size', () => {
    const { world, coord, client } = setUp({ timeoutMs: 60_000 });
    for (const id of [1, 2, 3]) coord.kill(id);
    const codes: string[] = [];
    const data = new Uint8Array(500 * 1024);
    const fits = Math.ceil(limits.clientWaitingBytes / data.length);
    for (let each = 0; each < fits + 3; each++)
      client.request('create', { path: `/n${each}`, data }, (result) => {
        if (!result.ok) codes.push(result.error.code);
      });
    world.run(100);
    expect(codes).toEqual(Array(3).fill('TOO_MANY_REQUESTS'));
  });

  test('leaves no orphan when two attempts to open both succeed', () => {
    const world = new VirtualWorld();
    const coord = new FakeCoord(world);
    world.intercept = once(/^_INBOX\.client\./, { delayMs: 5_000 });
    const client = new SessionClient(world.ports('client'), {
      cluster: 'mz',
      timeoutMs: 6_000,
      reopen: false,
    });
    client.open();
    world.run(6_000);
    expect([...coord.sessions.keys()]).toEqual([client.session]);
  });
});

describe('one-shot watches', () => {
  test.each([
    ['get', '/a', 'set', 'dataChanged /a'],
    ['get', '/a', 'delete', 'deleted /a'],
    ['exists', '/a', 'set', 'dataChanged /a'],
    ['exists', '/new', 'create', 'created /new'],
    ['children', '/', 'create', 'childrenChanged /'],
  ] as const)('%s %s fires %s once', (kind, path, write, event) => {
    const { world, coord, client, events } = setUp();
    coord.write('create', { path: '/a' });
    client.request(kind, { path, watch: true }, () => undefined);
    world.run(10);
    const target = kind === 'children' ? '/new' : path;
    coord.write(write, { path: target, data: '1' });
    world.run(10);
    if (write === 'set') coord.write(write, { path: target, data: '2' });
    world.run(10_000);
    expect(events).toEqual([event]);
  });

  const changes: Record<string, (coord: FakeCoord) => void> = {
    'dataChanged /a': (coord) => coord.write('set', { path: '/a', data: 'new' }),
    'deleted /a': (coord) => coord.write('delete', { path: '/a' }),
    'childrenChanged /': (coord) => coord.write('create', { path: '/other' }),
    'created /b': (coord) => coord.write('create', { path: '/b' }),
  };
  const watching = {
    'dataChanged /a': ['get', '/a'],
    'deleted /a': ['get', '/a'],
    'childrenChanged /': ['children', '/'],
    'created /b': ['exists', '/b'],
  } as const;
  const losses: Record<string, (set: World, change: () => void) => void> = {
    'while no member held the session': ({ world, coord, client }, change) => {
      coord.kill(coord.findOwner(client.session!));
      change();
      world.runUntil(() => client.state === 'connected');
    },
    'and the event was lost': ({ world }, change) => {
      world.intercept = ({ to }) => (to === 'client' ? 'lose' : 'deliver');
      change();
      world.run(5);
      world.intercept = () => 'deliver';
    },
    'while NATS was away': ({ ports }, change) => {
      ports.transport.setConnected(false);
      change();
      ports.transport.setConnected(true);
    },
  };
  for (const [loss, lose] of Object.entries(losses))
    test.each(Object.entries(changes))(
      `%s is delivered when it happened ${loss}`,
      (event, change) => {
        const set = setUp();
        set.coord.write('create', { path: '/a' });
        const [kind, path] = watching[event as keyof typeof watching];
        set.client.request(kind, { path, watch: true }, () => undefined);
        set.world.run(10);
        lose(set, () => change(set.coord));
        set.world.run(5_000);
        expect(set.events).toEqual([event]);
      },
    );

  test('are re-registered with the next owner and fire there', () => {
    const { world, coord, client, events } = setUp();
    coord.write('create', { path: '/a' });
    client.request('get', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    coord.kill(coord.findOwner(client.session!));
    world.run(3_000);
    expect(events).toEqual([]);
    coord.write('set', { path: '/a', data: 'new' });
    world.run(10);
    expect(events).toEqual(['dataChanged /a']);
  });

  test('deliver a missed event before any reply that shows its change', () => {
    const { world, coord, client } = setUp();
    coord.write('create', { path: '/a' });
    const order: string[] = [];
    client.onEvent((event) => order.push(`${event.type} ${event.path}`));
    client.request('get', { path: '/a', watch: true }, () => undefined);
    client.request('exists', { path: '/b', watch: true }, () => undefined);
    world.run(10);
    coord.kill(coord.findOwner(client.session!));
    coord.write('set', { path: '/a', data: 'new' });
    client.request('create', { path: '/mine' }, () => order.push('written'));
    client.request('get', { path: '/mine' }, () => order.push('read'));
    world.run(5_000);
    expect(order).toEqual(['dataChanged /a', 'written', 'read']);
  });

  test('all end with one lost deletion, also if only some were set again before it', () => {
    const { world, coord, client, events } = setUp();
    coord.write('create', { path: '/a' });
    client.request('children', { path: '/a', watch: true }, () => undefined);
    client.request('exists', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    coord.write('create', { path: '/other' });
    world.intercept = ({ subject }) => (subject.endsWith('.children') ? 'lose' : 'deliver');
    coord.kill(coord.findOwner(client.session!));
    world.runUntil(() => client.state === 'suspended');
    world.runUntil(() => client.state === 'connected');
    world.run(10);
    world.intercept = once(/^_INBOX\.client\.[0-9a-f]+$/, 'lose');
    coord.write('delete', { path: '/a' });
    world.run(5_000);
    expect(events).toEqual(['deleted /a']);
  });

  test('deliver a lost event before the reply that shows its change', () => {
    const { world, coord, client } = setUp();
    coord.write('create', { path: '/a' });
    const order: string[] = [];
    client.onEvent((event) => order.push(`${event.type} ${event.path}`));
    client.request('get', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    world.intercept = once(/^_INBOX\.client\.[0-9a-f]+$/, 'lose');
    coord.write('set', { path: '/a', data: 'new' });
    client.request('get', { path: '/a' }, () => order.push('read'));
    world.run(50);
    expect(order).toEqual(['dataChanged /a', 'read']);
  });

  test('deliver a lost event before the error that shows the deletion', () => {
    const { world, coord, client, events } = setUp();
    coord.write('create', { path: '/a' });
    client.request('get', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    world.intercept = once(/^_INBOX\.client\./, 'lose');
    coord.write('delete', { path: '/a' });
    client.request('get', { path: '/a' }, (result) =>
      events.push(result.ok ? 'ok' : result.error.code),
    );
    world.run(50);
    expect(events).toEqual(['deleted /a', 'NO_NODE']);
  });

  test('deliver replies that were held back for an event even if the session expires', () => {
    const { world, coord, client } = setUp();
    coord.write('create', { path: '/a' });
    client.request('get', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    const { answers, create } = createRecorder(client);
    coord.kill(coord.findOwner(client.session!));
    world.intercept = ({ subject }) => (subject.endsWith('.get') ? 'lose' : 'deliver');
    create('/mine');
    world.run(1_000);
    expect(answers).toEqual([]);
    coord.expire(client.session!);
    world.run(1_000);
    expect(answers).toEqual(['/mine ok']);
  });

  test('do not let the callback of a held reply write in the next session', () => {
    const { world, coord, client } = setUp({ reopen: true });
    coord.write('create', { path: '/a' });
    client.request('get', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    const { answers, create } = createRecorder(client);
    coord.kill(coord.findOwner(client.session!));
    world.intercept = ({ subject }) => (subject.endsWith('.get') ? 'lose' : 'deliver');
    client.request('create', { path: '/first' }, () => create('/second'));
    world.run(1_000);
    coord.expire(client.session!);
    world.run(1_000);
    expect(answers).toEqual(['/second SESSION_EXPIRED']);
  });

  test('survive an event for a change that their read had already seen', () => {
    const { world, coord, client, events } = setUp();
    coord.write('create', { path: '/a' });
    client.request('get', { path: '/a', watch: true }, () => undefined);
    world.run(10);
    // The owner serves the read before firing, so the late event consumes the watch.
    const session = coord.sessions.get(client.session!)!;
    session.watches.clear();
    session.events += 1;
    const { zxid } = coord;
    const late = { event: 'dataChanged', path: '/a', sessionId: session.id, number: 1, zxid };
    world.ports('late').transport.publish(session.eventsTo, pack(late));
    world.run(10);
    expect(events).toEqual([]);
    coord.write('set', { path: '/a', data: 'new' });
    world.run(10);
    expect(events).toEqual(['dataChanged /a']);
  });

  test('deliver an event that overtakes the reply of their read after that reply', () => {
    const { world, coord, client, events } = setUp();
    coord.write('create', { path: '/a' });
    world.intercept = once(/^_INBOX\.client\..*\..*$/, { delayMs: 50 });
    const order: string[] = [];
    client.onEvent((event) => order.push(event.type));
    client.request('get', { path: '/a', watch: true }, () => order.push('reply'));
    world.run(5);
    coord.write('set', { path: '/a', data: 'new' });
    world.run(100);
    expect(order).toEqual(['reply', 'dataChanged']);
    expect(events).toEqual(['dataChanged /a']);
  });
});

describe('following a znode', () => {
  function following(kind: 'get' | 'exists' | 'children', path: string, set = setUp()) {
    const seen: string[] = [];
    const follow = set.client.follow(kind, path, (result) => {
      if (!result.ok) seen.push(result.error.code);
      else if (result.value.kind === 'get') seen.push(new TextDecoder().decode(result.value.data));
      else if (result.value.kind === 'exists') seen.push(String(result.value.exists));
      else seen.push(result.value.children.join(','));
    });
    return { ...set, seen, follow };
  }

  test('reports its data, each change, its deletion and its recreation', () => {
    const { world, coord, seen } = following('get', '/a');
    world.run(10);
    coord.write('create', { path: '/a', data: 'one' });
    world.run(10);
    coord.write('set', { path: '/a', data: 'two' });
    world.run(10);
    coord.write('delete', { path: '/a' });
    world.run(10);
    coord.write('create', { path: '/a', data: 'three' });
    world.run(10);
    expect(seen).toEqual(['NO_NODE', 'one', 'two', 'NO_NODE', 'three']);
  });

  test('reports whether it exists', () => {
    const { world, coord, seen } = following('exists', '/a');
    world.run(10);
    coord.write('create', { path: '/a' });
    world.run(10);
    coord.write('delete', { path: '/a' });
    world.run(10);
    expect(seen).toEqual(['false', 'true', 'false']);
  });

  test('reports all pages of its children', () => {
    const set = setUp();
    set.coord.write('create', { path: '/p' });
    const many = Array.from({ length: 10_050 }, (_, index) => String(index).padStart(6, '0'));
    for (const name of many) set.coord.nodes.set(`/p/${name}`, set.coord.nodes.get('/p')!);
    const { world, seen } = following('children', '/p', set);
    world.run(50);
    expect(seen).toEqual([many.join(',')]);
  });

  test('continues with the next owner, without duplicates', () => {
    const { world, coord, client, seen } = following('get', '/');
    world.run(10);
    expect(seen).toEqual(['']);
    coord.kill(coord.findOwner(client.session!));
    world.run(5_000);
    expect(seen).toEqual(['']);
    coord.write('set', { path: '/', data: 'new' });
    world.run(10);
    expect(seen).toEqual(['', 'new']);
  });

  test('never misses the last change, however many messages are lost', () => {
    const { world, coord, seen } = following('get', '/');
    let number = 7;
    world.intercept = () => {
      number = (number * 48_271) % 2_147_483_647;
      return number % 3 === 0 ? 'lose' : 'deliver';
    };
    for (let each = 0; each < 50; each++) {
      coord.write('set', { path: '/', data: `v${each}` });
      world.run(number % 900);
    }
    world.run(30_000);
    expect(seen.at(-1)).toBe('v49');
    expect(new Set(seen).size).toBe(seen.length);
  });

  test('reports the expiry, and continues in the new session', () => {
    const set = setUp({ reopen: true });
    const { world, coord, client, seen } = following('get', '/', set);
    world.run(10);
    coord.expire(client.session!);
    world.run(1_000);
    coord.write('set', { path: '/', data: 'new' });
    world.run(10);
    expect(seen).toEqual(['', 'SESSION_EXPIRED', '', 'new']);
  });

  test('ends with stop', () => {
    const { world, coord, seen, follow } = following('get', '/');
    world.run(10);
    follow.stop();
    coord.write('set', { path: '/', data: 'new' });
    world.run(1_000);
    expect(seen).toEqual(['']);
  });
});
