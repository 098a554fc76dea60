import { describe, expect, test } from 'vitest';
import { encode, pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { Delivery } from '../ports/actor.ts';
import { VirtualWorld } from '../testing/virtual-world.ts';
import { createRequestClient } from './request-client.ts';
import { type Outcome, RequestMultiplexer } from './request-multiplexer.ts';
import { connect } from './session/async.ts';
import { FakeCoord } from './testing/fake-coord.ts';

function setUp(result?: (delivery: Delivery) => Uint8Array | undefined) {
  const world = new VirtualWorld();
  const server = world.ports('server').transport;
  if (result !== undefined)
    server.subscribe('echo', (delivery) => {
      const payload = result(delivery);
      if (payload !== undefined) server.publish(delivery.reply!, payload);
    });
  const requests = new RequestMultiplexer(world.ports('client'));
  const outcomes: string[] = [];
  const record = (outcome: Outcome) =>
    outcomes.push(
      outcome.kind === 'reply'
        ? JSON.stringify(outcome.value)
        : outcome.kind === 'error'
          ? outcome.error.code
          : outcome.kind,
    );
  return { world, requests, outcomes, note: record };
}

describe('a request', () => {
  test.each([
    ['is answered in MessagePack', () => pack({ a: 1 }), '{"a":1}'],
    ['is answered in JSON', () => encode({ a: 1 }, 'json'), '{"a":1}'],
    [
      "is answered with the other side's error",
      () => pack({ error: new MesozooError('NO_NODE').toBody() }),
      'NO_NODE',
    ],
    [
      'is answered with an error of a later version',
      () => pack({ error: { code: 'NEW_CODE', message: 'x', definite: true } }),
      'INTERNAL',
    ],
    ['is answered with something unreadable', () => new Uint8Array([1, 2, 3]), 'INTERNAL'],
    ['is not answered', () => undefined, 'timeout'],
  ])('%s', (_name, result, outcome) => {
    const { world, requests, outcomes, note } = setUp(result);
    requests.request('echo', pack({}), 1_000, note);
    world.run(900);
    if (outcome !== 'timeout') expect(outcomes).toEqual([outcome]);
    else expect(outcomes).toEqual([]);
    world.run(200);
    expect(outcomes).toEqual([outcome]);
    expect(requests.outstanding).toBe(0);
  });

  test('without responders fails immediately', () => {
    const { world, requests, outcomes, note } = setUp();
    requests.request('echo', pack({}), 1_000, note);
    world.run(10);
    expect(outcomes).toEqual(['noResponder']);
  });

  test('is matched to its own reply in any order, and only once', () => {
    const { world, requests, outcomes, note } = setUp(({ payload }) => payload);
    let number = 0;
    world.intercept = () => (number++ % 2 === 0 ? 'repeat' : { delayMs: 50 - number });
    for (let each = 0; each < 10; each++) requests.request('echo', pack({ each }), 1_000, note);
    world.run(500);
    expect([...outcomes].sort()).toEqual(
      Array.from({ length: 10 }, (_, each) => JSON.stringify({ each })),
    );
  });

  test('has its own deadline', () => {
    const { world, requests } = setUp(() => undefined);
    const late: number[] = [];
    const startMs = world.clock.monotonicMs();
    for (const deadlineMs of [500, 100, 300])
      requests.request('echo', pack({}), deadlineMs, () =>
        late.push(world.clock.monotonicMs() - startMs),
      );
    world.run(1_000);
    expect(late).toEqual([100, 300, 500]);
  });

  test('that was ended gets no further outcome', () => {
    const { world, requests, outcomes, note } = setUp(({ payload }) => payload);
    requests.request('echo', pack({}), 1_000, note).end();
    world.run(2_000);
    expect(outcomes).toEqual([]);
  });
});

describe('the promise wrappers', () => {
  const options = { cluster: 'mz', timeoutMs: 6_000, reopen: false };

  test('open a session, send a request in it and close it', async () => {
    const world = new VirtualWorld();
    const coord = new FakeCoord(world);
    const connecting = connect(world.ports('client'), options);
    world.run(100);
    const session = await connecting;
    const created = session.request('create', { path: '/a', data: 'x' });
    const failed = session.request('get', { path: '/none' });
    const noNode = expect(failed).rejects.toMatchObject({ code: 'NO_NODE' });
    world.run(100);
    expect((await created).path).toBe('/a');
    await noNode;
    const closing = session.close();
    world.run(100);
    await closing;
    expect(coord.sessions.size).toBe(0);
  });

  test('report why no session was opened in time', async () => {
    const world = new VirtualWorld();
    const connecting = connect(world.ports('client'), options);
    const refused = expect(connecting).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: 'no coord is accepting sessions',
    });
    world.run(11_000);
    await refused;
  });

  test('send requests without a session, and reject with the server’s error', async () => {
    const world = new VirtualWorld();
    const ask = createRequestClient(world.ports('client'), createSubjects('mz'));
    const nobody = expect(ask.call('task.list', {})).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: 'no responders on mz.task.list',
    });
    world.run(10);
    await nobody;
  });
});
