import { beforeEach, describe, expect, test } from 'vitest';
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';
import type { CallResult } from '../../shared/scheduler/scheduler-link.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import { FakeMaster } from '../testing/fake-master.ts';
import { TestFramework } from '../testing/test-framework.ts';
import { NatsLink } from './nats-link.ts';

let world: VirtualWorld;
let master: FakeMaster;

beforeEach(() => {
  world = new VirtualWorld();
  master = new FakeMaster(world);
  master.cluster.addAgent('a1');
});

function subscribed(
  ...configured: ConstructorParameters<typeof TestFramework> extends [unknown, ...infer Rest]
    ? Rest
    : never
): TestFramework {
  const framework = new TestFramework(world, ...configured);
  world.runUntil(() => framework.offers.length > 0);
  return framework;
}

/** Decodes a message to a framework; undefined if it is not an event. */
function eventIn(message: { subject: string; payload: Uint8Array }): FrameworkEvent | undefined {
  if (!/^_INBOX\.f\d\.[0-9a-f]{16}\.\d+$/.test(message.subject)) return undefined;
  return decode(message.payload).value as unknown as FrameworkEvent;
}

/** Applies the fault to the first matching event. The result reports whether one matched. */
function once(
  fate: 'lose' | 'repeat',
  which: (event: FrameworkEvent) => boolean,
): { met: boolean } {
  const state = { met: false };
  world.intercept = (message) => {
    const event = eventIn(message);
    if (state.met || event === undefined || !which(event)) return 'deliver';
    state.met = true;
    return fate;
  };
  return state;
}

describe('subscribing', () => {
  test.each(['json', 'msgpack'] as const)('with %s: SUBSCRIBED, then offers', (format) => {
    master.lead();
    const framework = subscribed('f1', {}, format);
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(framework.link.state()).toBe('subscribed');
    expect(framework.offers[0]).toMatchObject({
      agent_id: { value: 'a1' },
      framework_id: { value: framework.link.frameworkId },
    });
  });

  test('takes the id from the info, or derives it from the name', () => {
    master.lead();
    expect(subscribed('f1', { id: { value: 'mine' } }).link.frameworkId).toBe('mine');
    const named = new TestFramework(world, 'f2', { name: '/web server/' });
    expect(named.link.frameworkId).toMatch(/^web-server--[0-9a-f]{8}$/);
    world.runUntil(() => named.received.includes('subscribed'));
  });

  test('subscribes when it is opened, not when the connection changes', () => {
    master.lead();
    const ports = world.ports('f1');
    const link = new NatsLink(ports, {
      cluster: 'mz',
      info: { user: '', name: 'test', failover_timeout: 0 },
    });
    ports.transport.setConnected(false);
    ports.transport.setConnected(true);
    world.run(5000);
    expect(link.state()).toBe('idle');
    ports.transport.setConnected(false);
    link.open();
    world.run(5000);
    expect(link.state()).toBe('disconnected');
    ports.transport.setConnected(true);
    world.runUntil(() => link.state() === 'subscribed', 100);
  });

  test('waits indefinitely for a leader, with increasing backoff', () => {
    let asked = 0;
    const framework = new TestFramework(world, 'f1');
    framework.transport.subscribe = () => {
      throw new Error('one subscription serves all');
    };
    const publish = framework.transport.publish.bind(framework.transport);
    framework.transport.publish = (...message) => {
      asked += 1;
      publish(...message);
    };
    world.run(2000);
    expect(asked).toBeGreaterThanOrEqual(3);
    asked = 0;
    world.run(600_000);
    expect(asked).toBeGreaterThan(600_000 / 2100);
    expect(asked).toBeLessThan(600_000 / 1000);
    expect(framework.received).toEqual([]);
    master.lead();
    world.runUntil(() => framework.link.state() === 'subscribed', 2100);
  });

  test('resubscribes with the same id if the reply or the SUBSCRIBED event is lost', () => {
    master.lead();
    master.isSilent = ({ type }) => type === 'SUBSCRIBE' && master.calls.length === 0;
    const onLost = once('lose', ({ type }) => type === 'SUBSCRIBED' && master.calls.length === 1);
    const framework = subscribed('f1');
    expect(onLost.met).toBe(true);
    expect(master.calls.filter((type) => type === 'SUBSCRIBE').length).toBe(3);
    expect([...master.cluster.frameworks.keys()]).toEqual([framework.link.frameworkId]);
    expect(framework.received).toEqual(['subscribed', 'offers']);
  });

  test('buffers events that arrive before the reply', () => {
    master.lead();
    world.intercept = ({ to, subject }) =>
      to === 'f1' && subject.split('.').length === 4 && subject.endsWith('.0')
        ? { delayMs: 500 }
        : 'deliver';
    const framework = subscribed('f1');
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(master.calls).toEqual(['SUBSCRIBE']);
  });

  test('reports a permanent rejection once, and does not retry', () => {
    master.lead();
    master.refuse = () => new MesozooError('BAD_REQUEST', 'no such role');
    const framework = new TestFramework(world, 'f1');
    world.run(10_000);
    expect(framework.errors).toEqual(['no such role']);
    expect(framework.link.state()).toBe('rejected');
  });
});

describe('when another instance subscribes before the reply', () => {
  test('the subscription is dismissed as in a takeover, not rejected', () => {
    master.lead();
    master.refuse = () => new MesozooError('FAILED_OVER');
    const framework = new TestFramework(world, 'f1');
    world.run(10_000);
    expect(framework.link.state()).toBe('dismissed');
    expect(framework.errors).toEqual([new MesozooError('FAILED_OVER').message]);
    expect(world.listSubjects('f1')).toEqual([]);
  });
});

describe('events', () => {
  test('that are duplicated are delivered once', () => {
    master.lead();
    world.intercept = (message) => (eventIn(message) === undefined ? 'deliver' : 'repeat');
    const framework = subscribed('f1');
    world.run(5000);
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(master.calls).toEqual(['SUBSCRIBE']);
  });

  test('a missing one causes a resubscription, and its content is resent', () => {
    master.lead();
    const framework = subscribed('f1');
    framework.scheduler.launch(framework.take(), [framework.task('t1', 'a1')]);
    const onLost = once('lose', ({ type }) => type === 'UPDATE');
    world.runUntil(() => framework.updates.length > 0);
    expect(onLost.met).toBe(true);
    expect(framework.received).toEqual(['subscribed', 'offers', 'subscribed', 't1 TASK_RUNNING']);
  });

  test('a missing last one is detected at the next heartbeat', () => {
    master.lead();
    const framework = subscribed('f1');
    framework.scheduler.suppress();
    world.run(50);
    once('lose', ({ type }) => type === 'RESCIND');
    master.removeAgent('a1');
    once('lose', ({ type }) => type === 'RESCIND' || type === 'FAILURE');
    world.runUntil(() => framework.masters.length === 2, 2500);
  });

  test('of an earlier subscription are ignored', () => {
    master.lead();
    const framework = subscribed('f1');
    // The last events of the first subscription are delayed into the second.
    world.intercept = (message) => {
      const event = eventIn(message);
      return event?.type === 'UPDATE' && message.subject.endsWith('.1')
        ? { delayMs: 8000 }
        : 'deliver';
    };
    framework.scheduler.launch(framework.take(), [framework.task('t1', 'a1')]);
    world.run(5);
    master.lead();
    world.runUntil(() => framework.updates.length > 0);
    framework.scheduler.acknowledge(framework.updates[0]!);
    world.run(10_000);
    expect(framework.masters).toHaveLength(2);
    expect(framework.updates).toHaveLength(1);
  });

  test('that cannot be decoded count as lost', () => {
    master.lead();
    const framework = subscribed('f1');
    const strange = world.ports('strange').transport;
    for (const pattern of world.listSubjects('f1'))
      strange.publish(pattern.replace('*', '1'), encode({ no: 'event' }, 'json'));
    world.runUntil(() => framework.masters.length === 2);
  });
});

describe('heartbeats', () => {
  test('are answered, so that the master keeps the subscription', () => {
    master.lead();
    const framework = subscribed('f1');
    world.run(120_000);
    expect(master.isSubscribed(framework.link.frameworkId)).toBe(true);
    expect(framework.masters).toHaveLength(1);
    framework.link.close();
    world.run(15_000);
    expect(master.isSubscribed(framework.link.frameworkId)).toBe(false);
  });

  test('that are missed cause a resubscription', () => {
    master.lead();
    const framework = subscribed('f1');
    world.intercept = (message) => (eventIn(message) === undefined ? 'deliver' : 'lose');
    world.run(6100);
    expect(framework.link.state()).not.toBe('subscribed');
    world.intercept = () => 'deliver';
    world.runUntil(() => framework.masters.length === 2, 8000);
  });
});

describe('calls', () => {
  test('are refused while there is no subscription', () => {
    const framework = new TestFramework(world, 'f1');
    framework.scheduler.revive();
    expect(framework.failures.map(({ code }) => code)).toEqual(['NOT_SUBSCRIBED']);
  });

  test('arrive in order and are answered individually', () => {
    master.lead();
    const framework = subscribed('f1');
    const answers: string[] = [];
    const note = (name: string) => (result: { ok: boolean }) =>
      answers.push(`${name} ${result.ok}`);
    framework.scheduler.launch(
      framework.take(),
      [framework.task('t1', 'a1')],
      undefined,
      note('launch'),
    );
    framework.scheduler.suppress(note('suppress'));
    framework.scheduler.kill({ value: 't1' }, { graceSeconds: 1.5 }, note('kill'));
    framework.scheduler.explain({ taskId: { value: 't1' } }, note('explain'));
    framework.scheduler.request([{ id: 'r', port_count: 1 }], ['q'], note('request'));
    framework.scheduler.revive(note('revive'));
    world.run(100);
    expect(master.calls).toEqual([
      ...['SUBSCRIBE', 'ACCEPT', 'SUPPRESS', 'KILL', 'EXPLAIN', 'REQUEST', 'REVIVE'],
    ]);
    expect(answers).toEqual(
      ['launch', 'suppress', 'kill', 'explain', 'request', 'revive'].map((name) => `${name} true`),
    );
  });

  test('a query returns its reply', () => {
    master.lead();
    const framework = subscribed('f1');
    let result: CallResult<'READ_OUTPUT'> | undefined;
    framework.scheduler.readOutput({ taskId: { value: 't1' }, offset: 7 }, (callback) => {
      result = callback;
    });
    world.run(10);
    expect(result).toEqual({ ok: true, reply: { data: 'of t1', offset: 7, size: 12 } });
  });

  test('a rejected call has no other effect', () => {
    master.lead();
    const framework = subscribed('f1');
    master.refuse = ({ type }) =>
      type === 'REVIVE' ? new MesozooError('TOO_MANY_REQUESTS') : undefined;
    framework.scheduler.revive();
    world.run(100);
    expect(framework.failures.map(({ code }) => code)).toEqual(['TOO_MANY_REQUESTS']);
    expect(framework.link.state()).toBe('subscribed');
  });

  test('one that is too large for a message is refused at once', () => {
    master.lead();
    const framework = subscribed('f1');
    framework.transport.publish = () => {
      throw new MesozooError('PAYLOAD_TOO_LARGE');
    };
    framework.scheduler.revive();
    expect(framework.failures.map(({ code }) => code)).toEqual(['PAYLOAD_TOO_LARGE']);
  });

  test('an unanswered call fails as indefinite, and causes a resubscription', () => {
    master.lead();
    const framework = subscribed('f1');
    master.isSilent = ({ type }) => type === 'SUPPRESS';
    framework.scheduler.suppress();
    world.runUntil(() => framework.failures.length > 0, 10_100);
    expect(framework.failures[0]).toMatchObject({ code: 'TIMEOUT', definite: false });
    expect(framework.masters).toHaveLength(1);
    world.runUntil(() => framework.masters.length === 2);
  });

  test('an unanswered query does not affect the subscription', () => {
    master.lead();
    const framework = subscribed('f1');
    master.isSilent = ({ type }) => type === 'EXPLAIN';
    const codes: string[] = [];
    framework.scheduler.explain({ requestId: 'r' }, (result) =>
      codes.push(result.ok ? 'ok' : result.error.code),
    );
    world.run(12_000);
    expect(codes).toEqual(['TIMEOUT']);
    expect(framework.masters).toHaveLength(1);
  });
});

describe('when the leader changes', () => {
  test('one call finds no responder and the others fail as indefinite, all before the next SUBSCRIBED', () => {
    master.lead();
    const framework = subscribed('f1');
    master.isSilent = ({ type }) => type === 'SUPPRESS';
    framework.scheduler.suppress();
    world.run(10);
    master.kill();
    framework.scheduler.revive();
    world.run(3000);
    expect(framework.failures.map(({ code, definite }) => [code, definite])).toEqual([
      ['UNAVAILABLE', true],
      ['CONNECTION_LOST', false],
    ]);
    master.lead();
    world.runUntil(() => framework.masters.length === 2, 3000);
    expect(framework.masters).toEqual(['master1', expect.not.stringMatching('master1')]);
  });

  test("an idle framework detects the leader's failure by missed heartbeats", () => {
    master.lead();
    const framework = subscribed('f1');
    world.run(5000);
    master.kill();
    world.run(1000);
    master.lead();
    world.runUntil(() => framework.masters.length === 2, 9000);
    world.runUntil(() => framework.offers.length > 0);
  });

  test('a new leader that does not know the stream causes a resubscription', () => {
    master.lead();
    const framework = subscribed('f1');
    master.lead();
    framework.scheduler.revive();
    world.run(5);
    expect(framework.failures.map(({ code }) => code)).toEqual(['NOT_SUBSCRIBED']);
    world.runUntil(() => framework.masters.length === 2, 1000);
  });
});

describe('when the connection breaks', () => {
  test('pending calls fail as indefinite immediately, and the link resubscribes after reconnecting', () => {
    master.lead();
    const framework = subscribed('f1');
    framework.scheduler.revive();
    framework.transport.setConnected(false);
    expect(framework.failures[0]).toMatchObject({ code: 'CONNECTION_LOST', definite: false });
    framework.scheduler.revive();
    expect(framework.failures[1]).toMatchObject({ code: 'NOT_SUBSCRIBED' });
    world.run(60_000);
    framework.transport.setConnected(true);
    world.runUntil(() => framework.masters.length === 2, 100);
  });
});

describe('the end', () => {
  test('a second instance takes over: the first gets an error and does not resubscribe', () => {
    master.lead();
    const first = subscribed('f1', { id: { value: 'one' } });
    const second = new TestFramework(world, 'f2', { id: { value: 'one' } });
    world.runUntil(() => first.errors.length > 0);
    world.run(60_000);
    expect(first.errors).toEqual(['Framework failed over']);
    expect(first.link.state()).toBe('dismissed');
    expect(second.masters).toHaveLength(1);
    expect(second.link.state()).toBe('subscribed');
    first.scheduler.revive();
    expect(first.failures.at(-1)?.message).toBe('the subscription has ended: dismissed');
  });

  test('torn down by an operator, whether or not the event arrives', () => {
    master.lead();
    const framework = subscribed('f1');
    once('lose', ({ type }) => type === 'ERROR');
    master.tearDown(framework.link.frameworkId);
    world.run(20_000);
    expect(framework.errors).toHaveLength(1);
    expect(framework.link.state()).toBe('tornDown');
  });

  test('torn down by itself: not an error', () => {
    master.lead();
    const framework = subscribed('f1');
    const answers: boolean[] = [];
    framework.scheduler.teardown(({ ok }) => answers.push(ok));
    world.run(20_000);
    expect(answers).toEqual([true]);
    expect(framework.errors).toEqual([]);
    expect(framework.link.state()).toBe('tornDown');
  });

  test('closed: sends nothing, and cleans up', () => {
    master.lead();
    const framework = subscribed('f1');
    framework.link.close();
    framework.link.close();
    world.run(20_000);
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(world.listSubjects('f1')).toEqual([]);
  });
});
