/** NATS delivers a request to the masters at different times, or to only one of them. */
import { describe, expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { FLOW_PAUSE_MS } from '#simulation/checkers/publishes.ts';
import type { Fate } from '#simulation/network/server.ts';
import { readDropped, start, task } from './testing/masters.ts';

const LONGEST_DELAY_MS = limits.requestDelayMs - 10;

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

    test('a failover drops 3 of that flow, reports them, and drops no others', () => {
      const { cluster, masters, publish, count, replace } = missRequests();
      publish('same', 20, 1_000);
      masters[0].kill();
      publish('same', 10);
      publish('other', 10);
      replace(masters[0], masters[1]);
      cluster.run(1_000);
      expect([count('same'), count('other'), readDropped(masters[1])]).toEqual([30, 10, 3]);
    });

    test('a failover drops none of the next flow', () => {
      const { cluster, masters, publish, count, replace } = missRequests();
      publish('same', 20, 100);
      cluster.run(FLOW_PAUSE_MS);
      masters[0].kill();
      publish('same', 10);
      replace(masters[0], masters[1]);
      cluster.run(1_000);
      expect([count('same'), readDropped(masters[1])]).toEqual([33, 0]);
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

test.each(['its announcement', 'the tree'])(
  'an old receipt that a standby reads late from %s cancels no new request',
  (source) => {
    const { cluster, masters, publish, count, replace } = start();
    const { clock } = cluster.world;
    const resumeAtMs = clock.monotonicMs() + FLOW_PAUSE_MS;
    // The standby misses the request. The announcements wait, as in the socket of a paused process.
    let isLost = source === 'the tree';
    cluster.world.intercept = ({ subject, to }) => {
      if (to !== 'm2') return 'deliver';
      if (subject === 'mz.task.submit') return 'lose';
      if (subject !== 'mz.submissions.all') return 'deliver';
      return isLost ? 'lose' : { delayMs: resumeAtMs - clock.monotonicMs() };
    };
    publish('same', 1, 500);
    isLost = false;
    cluster.run(FLOW_PAUSE_MS - 600);
    cluster.world.intercept = () => 'deliver';
    cluster.run(200);
    // The standby retains them for longer than it would if a leader lived.
    masters[0].kill();
    publish('same', 4, 2_000);
    replace(masters[0], masters[1]);
    expect([count('same'), readDropped(masters[1])]).toEqual([5, 0]);
  },
);

test('the receipt of a forwarded request cancels no new one at a successor that lacks it', () => {
  const { cluster, masters, publish, count, replace } = start(3);
  cluster.world.intercept = ({ subject, to }) =>
    subject === 'mz.task.submit' && to !== 'm3' ? 'lose' : 'deliver';
  publish('same', 2, 10);
  cluster.run(limits.requestDelayMs + 1_500);
  expect(count('same')).toBe(2);
  cluster.world.intercept = () => 'deliver';
  replace(masters[0], masters[1]);
  publish('same', 3, 10);
  expect(count('same')).toBe(5);
});

test('an old receipt keeps a standby from forwarding only one equal request, and that is reported', () => {
  const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes();
  masters[1].kill();
  cluster.expireSessions(masters[1]);
  publish('same', 1, FLOW_PAUSE_MS);
  const late = cluster.master('late');
  cluster.run(500);
  publish('other', 1, 10);
  setRoute('m1', 'lose');
  publish('same', 4, 10);
  cluster.run(FLOW_PAUSE_MS);
  replace(masters[0], late);
  cluster.run(1_000);
  expect([count('same'), readDropped(late)]).toEqual([4, 1]);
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
  ])('if a frozen host hears it after the settled receipt: %j', ({ frozenMs, lagMs, gapsMs }) => {
    const { cluster, masters, publish, count, replace } = start();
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
    expect(count('same')).toBe(gapsMs.length + 1);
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

test('just after a restart of all masters, a request that equals the last one is dropped and reported', () => {
  const { cluster, masters, publish, count } = start();
  publish('same', 1, FLOW_PAUSE_MS);
  for (const master of masters) master.kill();
  for (const master of masters) cluster.expireSessions(master);
  const restarted = cluster.master('restarted');
  cluster.lead(restarted);
  publish('same', 2, FLOW_PAUSE_MS);
  expect([count('same'), readDropped(restarted)]).toEqual([2, 1]);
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
    const { cluster, masters, sender, publish, count, listPages, replace } = start();
    publish('before', 1, 50);
    masters[0].kill();
    cluster.coord.write('set', { path: listPages().at(-1)!, data: '{' });
    sender.publish('mz.task.submit', payload, { messageId });
    publish('plain', 1, 50);
    replace(masters[0], masters[1]);
    expect([count('key'), count('plain'), readDropped(masters[1])]).toEqual([1, 0, 1]);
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
