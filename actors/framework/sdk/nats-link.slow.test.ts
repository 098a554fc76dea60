import { beforeEach, describe, expect, test } from 'vitest';
import { decode, encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';
import { SdkCluster } from '../testing/sdk-cluster.ts';
import { TestFramework } from '../testing/test-framework.ts';
import { NatsLink } from './nats-link.ts';
import type { CallResult } from './scheduler-link.ts';

let cluster: SdkCluster;

beforeEach(() => {
  cluster = new SdkCluster();
});

function subscribed(
  ...configured: ConstructorParameters<typeof TestFramework> extends [unknown, ...infer Rest]
    ? Rest
    : never
): TestFramework {
  const framework = new TestFramework(cluster, ...configured);
  cluster.until(() => framework.offers.length > 0);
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
  cluster.intercept = (message) => {
    const event = eventIn(message);
    if (state.met || event === undefined || !which(event)) return 'deliver';
    state.met = true;
    return fate;
  };
  return state;
}

describe('subscribing', () => {
  test.each(['json', 'msgpack'] as const)('with %s: SUBSCRIBED, then offers', (format) => {
    const framework = subscribed('f1', {}, format);
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(framework.link.state()).toBe('subscribed');
    expect(framework.offers[0]).toMatchObject({
      agent_id: { value: cluster.getAgentId() },
      framework_id: { value: framework.link.frameworkId },
    });
  });

  test('takes the id from the info, or derives it from the name', () => {
    expect(subscribed('f1', { id: { value: 'mine' } }).link.frameworkId).toBe('mine');
    const named = new TestFramework(cluster, 'f2', { name: '/web server/' });
    expect(named.link.frameworkId).toMatch(/^web-server--[0-9a-f]{8}$/);
    cluster.until(() => named.received.includes('subscribed'));
  });

  test('subscribes when it is opened, not when the connection changes', () => {
    const ports = cluster.ports('f1');
    const link = new NatsLink(ports, {
      cluster: 'mz',
      info: { user: '', name: 'test', failover_timeout: 0 },
    });
    ports.transport.setConnected(false);
    ports.transport.setConnected(true);
    cluster.run(5000);
    expect(link.state()).toBe('idle');
    ports.transport.setConnected(false);
    link.open();
    cluster.run(5000);
    expect(link.state()).toBe('disconnected');
    ports.transport.setConnected(true);
    cluster.until(() => link.state() === 'subscribed', 100);
  });

  test('waits indefinitely for a leader, with increasing backoff', () => {
    cluster.stopMaster();
    let asked = 0;
    const framework = new TestFramework(cluster, 'f1');
    framework.transport.subscribe = () => {
      throw new Error('one subscription serves all');
    };
    const publish = framework.transport.publish.bind(framework.transport);
    framework.transport.publish = (...message) => {
      asked += 1;
      publish(...message);
    };
    cluster.run(2000);
    expect(asked).toBeGreaterThanOrEqual(3);
    asked = 0;
    cluster.run(600_000);
    expect(asked).toBeGreaterThan(600_000 / 2100);
    expect(asked).toBeLessThan(600_000 / 1000);
    expect(framework.received).toEqual([]);
    cluster.replaceMaster();
    cluster.until(() => framework.link.state() === 'subscribed', 2100);
  });

  test('resubscribes with the same id if the reply or the SUBSCRIBED event is lost', () => {
    cluster.losesReply = (type) => type === 'SUBSCRIBE' && cluster.calls.length === 0;
    const onLost = once('lose', ({ type }) => type === 'SUBSCRIBED' && cluster.calls.length === 2);
    const framework = subscribed('f1');
    expect(onLost.met).toBe(true);
    expect(cluster.calls.filter((type) => type === 'SUBSCRIBE').length).toBe(3);
    expect(cluster.listFrameworks()).toMatchObject([{ frameworkId: framework.link.frameworkId }]);
    expect(framework.received).toEqual(['subscribed', 'offers']);
  });

  test('buffers events that arrive before the reply', () => {
    cluster.intercept = ({ to, subject }) =>
      to === 'f1' && subject.split('.').length === 4 && subject.endsWith('.0')
        ? { delayMs: 500 }
        : 'deliver';
    const framework = subscribed('f1');
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(cluster.calls).toEqual(['SUBSCRIBE']);
  });

  test('reports a permanent rejection once, and does not retry', () => {
    const framework = new TestFramework(cluster, 'f1', { roles: ['no role'] });
    cluster.run(10_000);
    expect(framework.errors).toEqual([expect.stringContaining('role')]);
    expect(cluster.calls).toEqual(['SUBSCRIBE']);
    expect(framework.link.state()).toBe('rejected');
  });
});

describe('when another instance subscribes before the reply', () => {
  test('the subscription is dismissed as in a takeover, not rejected', () => {
    const framework = new TestFramework(cluster, 'f1', { id: { value: 'one' } });
    new TestFramework(cluster, 'f2', { id: { value: 'one' } });
    cluster.run(10_000);
    expect(framework.link.state()).toBe('dismissed');
    expect(framework.errors).toEqual([new MesozooError('FAILED_OVER').message]);
    expect(cluster.listSubjects('f1')).toEqual([]);
  });
});

describe('events', () => {
  test('that are duplicated are delivered once', () => {
    cluster.intercept = (message) => (eventIn(message) === undefined ? 'deliver' : 'repeat');
    const framework = subscribed('f1');
    cluster.run(5000);
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(cluster.calls).toEqual(['SUBSCRIBE']);
  });

  test('a missing one causes a resubscription, and its content is resent', () => {
    const framework = subscribed('f1');
    framework.scheduler.launch(framework.take(), [framework.task('t1', cluster.getAgentId())]);
    const onLost = once('lose', ({ type }) => type === 'UPDATE');
    cluster.until(() => framework.updates.length > 0);
    expect(onLost.met).toBe(true);
    expect(framework.received).toEqual(['subscribed', 'offers', 'subscribed', 't1 TASK_STARTING']);
  });

  test('a missing last one is detected at the next heartbeat', () => {
    const framework = subscribed('f1');
    framework.scheduler.suppress();
    cluster.run(50);
    const onLost = once('lose', ({ type }) => type === 'FAILURE');
    cluster.removeFirstAgent();
    cluster.until(() => framework.masters.length === 2, 2500);
    expect(onLost.met).toBe(true);
  });

  test('of an earlier subscription are ignored', () => {
    const framework = subscribed('f1');
    // The delayed updates leave a gap that ends the first subscription, and arrive in the second.
    cluster.intercept = (message) => {
      const event = eventIn(message);
      return event?.type === 'UPDATE' && message.subject.endsWith('.1')
        ? { delayMs: 8000 }
        : 'deliver';
    };
    framework.scheduler.launch(framework.take(), [framework.task('t1', cluster.getAgentId())]);
    cluster.until(() => framework.updates.length > 0);
    framework.scheduler.acknowledge(framework.updates[0]!);
    cluster.run(10_000);
    expect(framework.masters).toHaveLength(2);
    expect(framework.updates.filter(({ state }) => state === 'TASK_STARTING')).toHaveLength(1);
  });

  test('that cannot be decoded count as lost', () => {
    const framework = subscribed('f1');
    const strange = cluster.ports('strange').transport;
    for (const pattern of cluster.listSubjects('f1'))
      strange.publish(pattern.replace('*', '1'), encode({ no: 'event' }, 'json'));
    cluster.until(() => framework.masters.length === 2);
  });
});

describe('heartbeats', () => {
  test('are answered, so that the master keeps the subscription', () => {
    const framework = subscribed('f1');
    cluster.run(120_000);
    expect(cluster.listFrameworks()).toMatchObject([{ state: 'subscribed.active' }]);
    expect(framework.masters).toHaveLength(1);
    framework.link.close();
    cluster.run(15_000);
    expect(cluster.listFrameworks()).toMatchObject([{ state: 'disconnected' }]);
  });

  test('that are missed cause a resubscription', () => {
    const framework = subscribed('f1');
    cluster.intercept = (message) => (eventIn(message) === undefined ? 'deliver' : 'lose');
    cluster.run(6100);
    expect(framework.link.state()).not.toBe('subscribed');
    cluster.intercept = () => 'deliver';
    cluster.until(() => framework.masters.length === 2, 8000);
  });
});

describe('calls', () => {
  test('are refused while there is no subscription', () => {
    const framework = new TestFramework(cluster, 'f1');
    framework.scheduler.revive();
    expect(framework.failures.map(({ code }) => code)).toEqual(['NOT_SUBSCRIBED']);
  });

  test('arrive in order and are answered individually', () => {
    const framework = subscribed('f1');
    const answers: string[] = [];
    const note = (name: string) => (result: { ok: boolean }) =>
      answers.push(`${name} ${result.ok}`);
    framework.scheduler.launch(
      framework.take(),
      [framework.task('t1', cluster.getAgentId())],
      undefined,
      note('launch'),
    );
    framework.scheduler.suppress(note('suppress'));
    framework.scheduler.kill({ value: 't1' }, { graceSeconds: 1.5 }, note('kill'));
    framework.scheduler.explain({ taskId: { value: 't1' } }, note('explain'));
    framework.scheduler.request([{ id: 'r', port_count: 1 }], ['q'], note('request'));
    framework.scheduler.revive(note('revive'));
    cluster.run(100);
    expect(cluster.calls).toEqual([
      ...['SUBSCRIBE', 'ACCEPT', 'SUPPRESS', 'KILL', 'EXPLAIN', 'REQUEST', 'REVIVE'],
    ]);
    expect(answers).toEqual(
      ['launch', 'suppress', 'kill', 'explain', 'request', 'revive'].map((name) => `${name} true`),
    );
  });

  test('a query returns its reply', () => {
    const framework = subscribed('f1');
    const task = {
      ...framework.task('t1', cluster.getAgentId()),
      command: { value: 'echo output of t1' },
    };
    framework.scheduler.launch(framework.take(), [task]);
    cluster.run(1000);
    let result: CallResult<'READ_OUTPUT'> | undefined;
    framework.scheduler.readOutput({ taskId: { value: 't1' }, offset: 7 }, (callback) => {
      result = callback;
    });
    cluster.run(10);
    expect(result).toEqual({
      ok: true,
      reply: { data: new TextEncoder().encode('of t1\n'), offset: 7, size: 13 },
    });
  });

  test('a rejected call has no other effect', () => {
    const framework = subscribed('f1');
    for (let count = 0; count < 1.1 * limits.callsPerSecond; count++)
      framework.scheduler.suppress();
    cluster.run(100);
    expect([...new Set(framework.failures.map(({ code }) => code))]).toEqual(['TOO_MANY_REQUESTS']);
    expect(framework.link.state()).toBe('subscribed');
  });

  test('one that is too large for a message is refused at once', () => {
    const framework = subscribed('f1');
    framework.transport.publish = () => {
      throw new MesozooError('PAYLOAD_TOO_LARGE');
    };
    framework.scheduler.revive();
    expect(framework.failures.map(({ code }) => code)).toEqual(['PAYLOAD_TOO_LARGE']);
  });

  test('an unanswered call fails as indefinite, and causes a resubscription', () => {
    const framework = subscribed('f1');
    cluster.losesReply = (type) => type === 'SUPPRESS';
    framework.scheduler.suppress();
    cluster.until(() => framework.failures.length > 0, 10_100);
    expect(framework.failures[0]).toMatchObject({ code: 'TIMEOUT', definite: false });
    expect(framework.masters).toHaveLength(1);
    cluster.until(() => framework.masters.length === 2);
  });

  test('an unanswered query does not affect the subscription', () => {
    const framework = subscribed('f1');
    cluster.losesReply = (type) => type === 'EXPLAIN';
    const codes: string[] = [];
    framework.scheduler.explain({ requestId: 'r' }, (result) =>
      codes.push(result.ok ? 'ok' : result.error.code),
    );
    cluster.run(12_000);
    expect(codes).toEqual(['TIMEOUT']);
    expect(framework.masters).toHaveLength(1);
  });
});

describe('when the leader changes', () => {
  test('one call finds no responder and the others fail as indefinite, all before the next SUBSCRIBED', () => {
    const framework = subscribed('f1');
    cluster.losesReply = (type) => type === 'SUPPRESS';
    framework.scheduler.suppress();
    cluster.run(10);
    cluster.stopMaster();
    framework.scheduler.revive();
    cluster.run(3000);
    expect(framework.failures.map(({ code, definite }) => [code, definite])).toEqual([
      ['UNAVAILABLE', true],
      ['CONNECTION_LOST', false],
    ]);
    cluster.replaceMaster();
    cluster.until(() => framework.masters.length === 2, 3000);
    expect(framework.masters).toEqual(['master-1-1', 'master-1-2']);
  });

  test("an idle framework detects the leader's failure by missed heartbeats", () => {
    const framework = subscribed('f1');
    cluster.run(5000);
    cluster.master.crash('process');
    cluster.run(1000);
    cluster.replaceMaster();
    cluster.until(() => framework.masters.length === 2, 9000);
    cluster.until(() => framework.offers.length > 0);
  });

  test('a new leader that does not know the stream causes a resubscription', () => {
    const framework = subscribed('f1');
    cluster.replaceMaster();
    framework.scheduler.revive();
    cluster.run(5);
    expect(framework.failures.map(({ code }) => code)).toEqual(['NOT_SUBSCRIBED']);
    cluster.until(() => framework.masters.length === 2, 1000);
  });
});

describe('when the connection breaks', () => {
  test('pending calls fail as indefinite immediately, and the link resubscribes after reconnecting', () => {
    const framework = subscribed('f1');
    framework.scheduler.revive();
    framework.transport.setConnected(false);
    expect(framework.failures[0]).toMatchObject({ code: 'CONNECTION_LOST', definite: false });
    framework.scheduler.revive();
    expect(framework.failures[1]).toMatchObject({ code: 'NOT_SUBSCRIBED' });
    cluster.run(60_000);
    framework.transport.setConnected(true);
    cluster.until(() => framework.masters.length === 2, 100);
  });
});

describe('the end', () => {
  test('a second instance takes over: the first gets an error and does not resubscribe', () => {
    const first = subscribed('f1', { id: { value: 'one' } });
    const second = new TestFramework(cluster, 'f2', { id: { value: 'one' } });
    cluster.until(() => first.errors.length > 0);
    cluster.run(60_000);
    expect(first.errors).toEqual(['Framework failed over']);
    expect(first.link.state()).toBe('dismissed');
    expect(second.masters).toHaveLength(1);
    expect(second.link.state()).toBe('subscribed');
    first.scheduler.revive();
    expect(first.failures.at(-1)?.message).toBe('the subscription has ended: dismissed');
  });

  test('torn down by an operator, whether or not the event arrives', () => {
    const framework = subscribed('f1');
    once('lose', ({ type }) => type === 'ERROR');
    cluster.request({
      path: '/teardown',
      headers: {},
      body: `frameworkId=${framework.link.frameworkId}`,
    });
    cluster.run(20_000);
    expect(framework.errors).toHaveLength(1);
    expect(framework.link.state()).toBe('tornDown');
  });

  test('torn down by itself: not an error', () => {
    const framework = subscribed('f1');
    const answers: boolean[] = [];
    framework.scheduler.teardown(({ ok }) => answers.push(ok));
    cluster.run(20_000);
    expect(answers).toEqual([true]);
    expect(framework.errors).toEqual([]);
    expect(framework.link.state()).toBe('tornDown');
  });

  test('closed: sends nothing, and cleans up', () => {
    const framework = subscribed('f1');
    framework.link.close();
    framework.link.close();
    cluster.run(20_000);
    expect(framework.received).toEqual(['subscribed', 'offers']);
    expect(cluster.listSubjects('f1')).toEqual([]);
  });
});
