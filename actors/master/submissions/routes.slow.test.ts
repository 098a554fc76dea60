/** NATS delivers a request to the masters at different times, or to only one of them. */
import { describe, expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import type { Fate } from '#simulation/network/server.ts';
import { readDropped, start, task } from './testing/masters.ts';

const LONGEST_DELAY_MS = limits.requestDelayMs - 10;
/** Long enough for forwarding, and for a leader to forget its unmatched receipts. */
const FLOW_PAUSE_MS = 15_000;
const STANDBY_DOUBT_MS = 31_000;

/** `setRoute` decides what happens to the requests on their way to one master. */
function startWithRoutes(masterCount = 2) {
  const started = start(masterCount);
  const setRoute = (master: string, fate: Fate) => {
    started.cluster.world.intercept = ({ subject, to }) =>
      subject === 'mz.task.submit' && to === master ? fate : 'deliver';
  };
  return { ...started, setRoute };
}

describe.each(['start', 'reconnection'])(
  'a standby has missed 3 equal requests before its %s',
  (gap) => {
    function missRequests() {
      const started = startWithRoutes();
      const { cluster, masters, publish } = started;
      if (gap === 'start') {
        masters[1].kill();
        cluster.expireSessions(masters[1]);
      } else masters[1].transport.setConnected(false);
      publish('same', 3, 20);
      if (gap === 'start') masters[1] = cluster.master('late');
      else masters[1].transport.setConnected(true);
      cluster.run(500);
      return started;
    }

    test('a failover holds 3 of that flow, and one request releases them', () => {
      const { cluster, masters, publish, count, countHeld, replace } = missRequests();
      publish('same', 20, 1_000);
      masters[0].kill();
      publish('same', 10);
      publish('other', 10);
      replace(masters[0], masters[1]);
      cluster.run(1_000);
      expect([count('same'), countHeld('same'), count('other')]).toEqual([30, 3, 10]);
      expect(cluster.ask('cluster.overview', {}).problems).toContainEqual(
        expect.objectContaining({ message: '3 tasks are held that may repeat an earlier request' }),
      );
      cluster.ask('task.bulk', { do: 'release', cause: 'repeat' });
      expect([count('same'), countHeld('same'), readDropped(masters[1])]).toEqual([33, 0, 0]);
    });

    test('a failover holds none of the next flow', () => {
      const { cluster, masters, publish, count, countHeld, replace } = missRequests();
      publish('same', 20, 100);
      cluster.run(STANDBY_DOUBT_MS);
      masters[0].kill();
      publish('same', 10);
      replace(masters[0], masters[1]);
      cluster.run(1_000);
      expect([count('same'), countHeld('same')]).toEqual([33, 0]);
    });

    test('the successor holds none that arrive later than NATS may delay them', () => {
      const { cluster, masters, publish, count, countHeld, replace } = missRequests();
      replace(masters[0], masters[1]);
      cluster.run(limits.requestDelayMs + 2_000);
      publish('same', 3, 50);
      expect([count('same'), countHeld('same')]).toEqual([6, 0]);
    });

    test.each([2, 5])('a leader that misses %i more gets them, and holds up to 3', (missed) => {
      const { cluster, masters, publish, count, countHeld } = missRequests();
      masters[0].transport.setConnected(false);
      publish('same', missed);
      cluster.run(100);
      masters[0].transport.setConnected(true);
      cluster.run(FLOW_PAUSE_MS);
      const held = Math.min(3, missed);
      expect([count('same'), countHeld('same')]).toEqual([3 + missed - held, held]);
    });

    test('a leader gets what a route has lost in that flow, and holds it', () => {
      const { cluster, publish, count, countHeld, setRoute } = missRequests();
      publish('same', 10, 1_000);
      setRoute('m1', 'lose');
      publish('same', 3, 50);
      setRoute('m1', 'deliver');
      publish('same', 10, 1_000);
      cluster.run(FLOW_PAUSE_MS);
      expect([count('same'), countHeld('same')]).toEqual([23, 3]);
    });

    test('a late copy in that flow is not held while the leader lives', () => {
      const { cluster, publish, count, countHeld, setRoute } = missRequests();
      publish('same', 10, 1_000);
      setRoute('m2', { delayMs: 100 });
      publish('same', 1, 1_000);
      setRoute('m2', 'deliver');
      publish('same', 10, 1_000);
      cluster.run(FLOW_PAUSE_MS);
      expect([count('same'), countHeld('same')]).toEqual([24, 0]);
    });

    test.each([0, 1] as const)('none is repeated if all are late at master %i', (slow) => {
      const { cluster, masters, publish, count, replace, setRoute } = missRequests();
      setRoute(masters[slow].id, { delayMs: LONGEST_DELAY_MS });
      publish('same', 100, 100);
      replace(masters[0], masters[1]);
      cluster.run(FLOW_PAUSE_MS);
      expect(count('same')).toBe(slow === 0 ? 100 : 103);
    });
  },
);

describe('a standby has missed a request, and the leader an equal one just after it', () => {
  function missRequests(masterCount: number) {
    const started = startWithRoutes(masterCount);
    const { masters, publish } = started;
    for (const { transport } of [masters[1], masters[0]]) {
      transport.setConnected(false);
      publish('same', 1, 50);
      transport.setConnected(true);
      started.cluster.run(200);
    }
    return started;
  }

  test('a receipt that overtakes its request does not make that one a late copy', () => {
    const { publish, count, countHeld, setRoute } = missRequests(2);
    publish('same', 10, 1_000);
    setRoute('m2', { delayMs: 50 });
    publish('same', 1, FLOW_PAUSE_MS);
    expect([count('same'), countHeld('same')]).toEqual([12, 1]);
  });

  // The delay decides which standby forwards its copy first.
  test.each([0, 300, 600])('nor does the late copy of another standby, %i ms later', (delayMs) => {
    const { cluster, masters, publish, count, countHeld, setRoute } = missRequests(3);
    // The third master starts anew, so only the second knows of the missed request.
    masters[2].kill();
    cluster.expireSessions(masters[2]);
    cluster.master('new');
    publish('same', 10, 1_000);
    cluster.run(delayMs);
    setRoute('new', { delayMs: 50 });
    publish('same', 1, FLOW_PAUSE_MS);
    expect([count('same'), countHeld('same')]).toEqual([12, 1]);
  });
});

test('the receipts that a standby reads after a reconnection cancel no request that it has heard since', () => {
  const { masters, publish, count, countHeld, replace } = start();
  masters[1].transport.setConnected(false);
  publish('same', 3, 20);
  masters[0].kill();
  masters[1].transport.setConnected(true);
  publish('same', 5);
  replace(masters[0], masters[1]);
  expect([count('same'), countHeld('same')]).toEqual([5, 3]);
});

test('a successor that is deposed before it has committed a held task stays in doubt', () => {
  const { cluster, masters, publish, count, countHeld, replace, setRoute } = startWithRoutes();
  setRoute('m2', { delayMs: 100 });
  publish('single', 1, 200);
  cluster.coord.refuse = (name) => (name === 'multi' && isServing() ? 'NO_NODE' : undefined);
  const isServing = () => masters[1].actor.state() === 'elected.leading.serving';
  masters[0].kill();
  cluster.expireSessions(masters[0]);
  cluster.world.runUntil(isServing);
  cluster.world.runUntil(() => !isServing());
  expect(countHeld('single')).toBe(0);
  cluster.coord.refuse = () => undefined;
  replace(masters[0], masters[1]);
  expect([count('single'), countHeld('single')]).toEqual([1, 1]);
});

test('a request that NATS delays by far more than it may is held, and does not run twice', () => {
  const { publish, count, countHeld, setRoute } = startWithRoutes();
  setRoute('m2', { delayMs: 20_000 });
  publish('single', 1, 20_000 + FLOW_PAUSE_MS);
  expect([count('single'), countHeld('single')]).toEqual([1, 1]);
});

test('an array that may be a repeat stays held after a further failover', () => {
  const { cluster, masters, sender, replace, setRoute } = startWithRoutes(3);
  setRoute('m2', { delayMs: 100 });
  sender.publish('mz.task.submit', task('array', { array: { indices: '1-3' } }));
  cluster.run(200);
  replace(masters[0], masters[1]);
  cluster.run(100);
  replace(masters[1], masters[2]);
  expect(cluster.ask('task.bulk', { do: 'release', cause: 'repeat' }).count).toBe(1);
});

test('a late copy is discarded while the leader lives, and a failover then holds nothing', () => {
  const { cluster, masters, publish, count, countHeld, replace, setRoute } = startWithRoutes();
  cluster.run(FLOW_PAUSE_MS);
  setRoute('m2', { delayMs: LONGEST_DELAY_MS });
  publish('single', 1, FLOW_PAUSE_MS);
  replace(masters[0], masters[1]);
  expect([count('single'), countHeld('single')]).toEqual([1, 0]);
});

test('the refusal of a late copy says that it may be a repeat', () => {
  const { cluster, masters, sender, listErrors, replace, setRoute } = startWithRoutes();
  setRoute('m2', { delayMs: 100 });
  sender.publish('mz.task.submit', task('bad', { comand: 1 }));
  cluster.run(200);
  replace(masters[0], masters[1]);
  expect(listErrors().map(({ message }) => /may repeat/.test(message!))).toEqual([false, true]);
});

describe('a request that arrives after its receipt is not repeated', () => {
  test('if an old equal one is committed with it', () => {
    const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes(3);
    masters[0].kill();
    setRoute('m3', 'lose');
    publish('same', 1, limits.requestDelayMs + 100);
    setRoute('m3', { delayMs: LONGEST_DELAY_MS });
    publish('same', 1, 1_000);
    expect(count('same')).toBe(0);
    replace(masters[0], masters[1]);
    replace(masters[1], masters[2]);
    cluster.run(FLOW_PAUSE_MS);
    expect(count('same')).toBe(2);
  });

  test('after two failovers', () => {
    const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes(3);
    setRoute('m3', { delayMs: LONGEST_DELAY_MS });
    publish('same', 2, 10);
    masters[0].kill();
    publish('same', 2, 10);
    replace(masters[0], masters[1]);
    replace(masters[1], masters[2]);
    cluster.run(FLOW_PAUSE_MS);
    expect(count('same')).toBe(4);
  });

  test('if the process is paused between the two', () => {
    const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes();
    setRoute('m2', { delayMs: 1_500 });
    publish('single', 1, 25);
    cluster.world.clock.skip(30_000);
    cluster.run(3_000);
    replace(masters[0], masters[1]);
    expect(count('single')).toBe(1);
  });

  test.each([0, 990])(
    'if it is committed %i ms after another, and as late as it may be',
    (gapMs) => {
      const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes();
      cluster.run(FLOW_PAUSE_MS);
      publish('first', 1, gapMs);
      setRoute('m2', { delayMs: LONGEST_DELAY_MS });
      publish('single', 1, LONGEST_DELAY_MS + 100);
      replace(masters[0], masters[1]);
      expect(count('single')).toBe(1);
    },
  );

  test.each([
    { frozenMs: 7_000, lagMs: 20, gapsMs: [] },
    { frozenMs: 7_000, lagMs: 4_000, gapsMs: [] },
    { frozenMs: 7_000, lagMs: 20, gapsMs: [8_000] },
    { frozenMs: 9_000, lagMs: 20, gapsMs: [7_000] },
  ])('if a frozen host hears it after the receipt: %j', ({ frozenMs, lagMs, gapsMs }) => {
    const { cluster, masters, publish, count, countHeld, replace } = start();
    const { clock } = cluster.world;
    const thawAtMs = clock.monotonicMs() + frozenMs;
    cluster.world.intercept = ({ subject, to }) => {
      const delayMs = thawAtMs - clock.monotonicMs();
      if (to !== 'm2' || delayMs <= 0) return 'deliver';
      if (subject === 'mz.task.submit') return { delayMs: delayMs + lagMs };
      return subject === 'mz.submissions.all' ? { delayMs } : 'deliver';
    };
    for (const gapMs of [...gapsMs, 25_000]) publish('same', 1, gapMs);
    replace(masters[0], masters[1]);
    expect([count('same'), countHeld('same')]).toEqual([gapsMs.length + 1, 0]);
  });

  test('if it follows an equal one that was forwarded', () => {
    const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes(3);
    cluster.world.intercept = ({ subject, to }) =>
      subject === 'mz.task.submit' && to !== 'm3' ? 'lose' : 'deliver';
    publish('same', 1, limits.requestDelayMs + 1_500);
    setRoute('m2', { delayMs: 2_000 });
    publish('same', 1, 2_500);
    replace(masters[0], masters[1]);
    cluster.run(FLOW_PAUSE_MS);
    expect(count('same')).toBe(2);
  });

  test.each([1, 2])('if it was handled before the standby joined %i masters', (masterCount) => {
    const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes(masterCount);
    for (const standby of masters.slice(1)) {
      standby.kill();
      cluster.expireSessions(standby);
    }
    publish('single', 1, 10);
    publish('other', 40, 10);
    const late = cluster.master('late');
    cluster.run(3_000);
    // This stands for the same message, which a route delivers to the standby's server only now.
    setRoute('m1', 'lose');
    publish('single', 1, 10);
    replace(masters[0], late);
    expect(count('single')).toBe(1);
  });
});

test.each([2, 3])('with %i masters, a leader gets what it has missed, once', (masterCount) => {
  const { cluster, masters, publish, count, replace } = start(masterCount);
  masters[0].transport.setConnected(false);
  publish('same', 10, 50);
  const asked = cluster.send('task.submit', task('asked'));
  cluster.run(10);
  masters[0].transport.setConnected(true);
  publish('same', 20, 50);
  cluster.run(FLOW_PAUSE_MS);
  expect([count('same'), asked.answer]).toMatchObject([30, { state: 'TASK_QUEUED' }]);
  replace(masters[0], masters[1]);
  expect([count('same'), count('asked')]).toEqual([30, 1]);
});

test('just after a restart of all masters, a request that equals the last one is held', () => {
  const { cluster, masters, publish, count, countHeld } = start();
  publish('same', 1, FLOW_PAUSE_MS);
  for (const master of masters) master.kill();
  for (const master of masters) cluster.expireSessions(master);
  const restarted = cluster.master('restarted');
  cluster.lead(restarted);
  publish('same', 2, FLOW_PAUSE_MS);
  expect([count('same'), countHeld('same')]).toEqual([2, 1]);
});

test('a successor gets what only the other standby has heard', () => {
  const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes(3);
  masters[0].kill();
  setRoute('m2', 'lose');
  publish('same', 3, 10);
  replace(masters[0], masters[1]);
  cluster.run(FLOW_PAUSE_MS);
  expect(count('same')).toBe(3);
});

test('requests that the leader has missed are served once, by its successor', () => {
  const { masters, publish, count, replace, setRoute } = startWithRoutes(3);
  setRoute('m1', 'lose');
  publish('same', 3, 10);
  setRoute('m1', 'deliver');
  publish('same', 2, 10);
  replace(masters[0], masters[1]);
  replace(masters[1], masters[2]);
  expect(count('same')).toBe(5);
});

describe.each([
  { place: 'body', payload: task('keyed', { idempotencyKey: 'one' }), messageId: undefined },
  { place: 'header', payload: task('keyed'), messageId: 'one' },
])('a request with a key in its $place is served in doubt', ({ payload, messageId }) => {
  test('if an equal one has a receipt', () => {
    const { cluster, masters, sender, count, replace, setRoute } = startWithRoutes();
    const reply = '_INBOX.sender.keyed';
    let answerCount = 0;
    setRoute('m2', 'lose');
    sender.publish('mz.task.submit', payload, { reply, messageId });
    cluster.run(50);
    setRoute('m2', 'deliver');
    replace(masters[0], masters[1]);
    sender.subscribe(reply, () => answerCount++);
    sender.publish('mz.task.submit', payload, { reply, messageId });
    cluster.run(50);
    expect([count('key'), answerCount]).toEqual([1, 1]);
  });

  test('if receipts are gone', () => {
    const { cluster, masters, sender, publish, count, countHeld, listPages, replace } = start();
    publish('before', 1, 50);
    masters[0].kill();
    cluster.coord.write('set', { path: listPages().at(-1)!, data: '{' });
    sender.publish('mz.task.submit', payload, { messageId });
    publish('plain', 1, 50);
    replace(masters[0], masters[1]);
    expect([count('key'), count('plain'), countHeld('plain')]).toEqual([1, 0, 1]);
  });
});

test.each(['forwards', 'serves after a failover'])(
  'equal requests that a standby %s keep their own traces',
  (way) => {
    const { cluster, masters, sender, replace, setRoute } = startWithRoutes();
    const parents = ['a', 'b'].map((digit) => `00-${digit.repeat(32)}-${digit.repeat(16)}-01`);
    setRoute('m1', 'lose');
    for (const traceparent of parents)
      sender.publish('mz.task.submit', task('same'), { trace: { traceparent } });
    sender.publish('mz.task.submit', task('same'));
    cluster.run(50);
    if (way === 'forwards') cluster.run(2 * limits.requestDelayMs);
    else replace(masters[0], masters[1]);
    expect(cluster.events.map(({ traceparent }) => traceparent)).toEqual([...parents, undefined]);
  },
);
