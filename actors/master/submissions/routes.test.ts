/** NATS delivers a request to the masters at different times, or to only one of them. */
import { describe, expect, test } from 'vitest';
import type { Fate } from '../../../simulation/network/server.ts';
import { type Message, readMessage } from './messages.ts';
import { start, task } from './testing/masters.ts';

/** `setRoute` decides what happens to the requests on their way to one master. */
function startWithRoutes(masterCount = 2) {
  const started = start(masterCount);
  const setRoute = (master: string, fate: Fate) => {
    started.cluster.world.intercept = ({ subject, to }) =>
      subject === 'mz.task.submit' && to === master ? fate : 'deliver';
  };
  return { ...started, setRoute };
}

describe.each(['m1', 'late'])('equal requests pass a marker on their way to %s', (slow) => {
  /** The standby `late` starts in a burst of requests, each of which is 25 ms late. */
  function joinDuringBurst() {
    const started = startWithRoutes();
    const { cluster, masters, publish, setRoute } = started;
    masters[1].kill();
    cluster.expireSessions(masters[1]);
    setRoute(slow, { delayMs: 25 });
    publish('same', 20, 5);
    const late = cluster.master('late');
    let published = 20;
    for (; late.actor.isStarting; published++) publish('same', 1, 5);
    return { ...started, late, published };
  }

  test('later markers correct the count while the burst goes on', () => {
    const { masters, publish, count, replace, setRoute, late, published } = joinDuringBurst();
    setRoute(slow, 'deliver');
    publish('same', 60, 5);
    masters[0].kill();
    publish('same', 20, 5);
    replace(masters[0], late);
    expect(count('same')).toBe(published + 80);
  });

  test('if they pass all markers, a pause corrects the count', () => {
    const { cluster, masters, publish, count, replace, late, published } = joinDuringBurst();
    publish('same', 200, 5);
    cluster.run(8_000);
    expect(count('same')).toBe(published + 200);
    masters[0].kill();
    publish('same', 20, 5);
    replace(masters[0], late);
    expect(count('same')).toBe(published + 220);
  });
});

test('a standby that started in a burst does not take what the leader missed for its own error', () => {
  const { cluster, masters, publish, count, setRoute } = startWithRoutes();
  masters[1].kill();
  cluster.expireSessions(masters[1]);
  publish('same', 20, 1);
  cluster.master('late');
  publish('same', 200, 1);
  publish('same', 10, 100);
  masters[0].transport.setConnected(false);
  publish('same', 1, 50);
  masters[0].transport.setConnected(true);
  cluster.run(50);
  // Each receipt overtakes its request, so for a moment the standby has no copy left.
  setRoute('late', { delayMs: 50 });
  publish('same', 30, 100);
  cluster.run(8_000);
  expect(count('same')).toBe(261);
});

test('a reconnected leader gets all that it has missed, while equal requests go on', () => {
  const { cluster, masters, publish, count, setRoute } = startWithRoutes();
  cluster.run(2_000);
  masters[0].transport.setConnected(false);
  publish('same', 3, 10);
  masters[0].transport.setConnected(true);
  for (let round = 0; round < 20; round++) {
    // These receipts overtake their requests, so for a moment the standby has no copy left.
    setRoute('m2', { delayMs: 15 });
    publish('same', 3);
    cluster.run(300);
  }
  expect(count('same')).toBe(63);
  cluster.run(8_000);
  expect(count('same')).toBe(63);
});

test('a leader that misses one equal request, and then many, gets those at once', () => {
  const { cluster, publish, count, setRoute } = startWithRoutes();
  setRoute('m1', 'lose');
  publish('same', 1, 2_500);
  publish('same', 40, 1);
  setRoute('m1', 'deliver');
  cluster.run(8_000);
  expect(count('same')).toBe(41);
});

describe('after a reconnection, a slow route repeats no request', () => {
  function reconnect(at: 0 | 1, missedCount: number) {
    const started = startWithRoutes();
    const { cluster, masters, publish, count } = started;
    cluster.run(2_000);
    masters[at].transport.setConnected(false);
    publish('same', missedCount);
    cluster.run(50);
    masters[at].transport.setConnected(true);
    cluster.world.runUntil(() => count('same') === missedCount);
    if (missedCount > 0) cluster.run(20);
    return started;
  }

  test.each([
    { missedCount: 1, delayMs: 6_000, total: 1, everyMs: 10_000 },
    { missedCount: 1, delayMs: 15, total: 100, everyMs: 25 },
    { missedCount: 0, delayMs: 300, total: 100, everyMs: 400 },
  ])('on the way to the leader: %o', ({ missedCount, delayMs, total, everyMs }) => {
    const { cluster, publish, count, setRoute } = reconnect(0, missedCount);
    setRoute('m1', { delayMs });
    publish('same', total, everyMs);
    cluster.run(10_000);
    expect(count('same')).toBe(missedCount + total);
  });

  test('on the way to the standby', () => {
    const { cluster, publish, count, setRoute } = reconnect(1, 1);
    cluster.run(5_000);
    setRoute('m2', { delayMs: 3_000 });
    publish('same', 1, 15_000);
    expect(count('same')).toBe(2);
  });
});

test('a standby whose timers are always late still corrects its count at a pause', () => {
  const { cluster, masters, publish, count, replace, setRoute } = startWithRoutes();
  masters[1].kill();
  cluster.expireSessions(masters[1]);
  setRoute('late', { delayMs: 25 });
  publish('same', 20, 5);
  const late = cluster.master('late');
  publish('same', 250, 5);
  for (let round = 0; round < 60; round++) {
    cluster.world.clock.skip(100);
    cluster.run(10);
  }
  replace(masters[0], late);
  expect(count('same')).toBe(270);
});

describe('a new standby does not repeat a request whose receipt came first', () => {
  function join() {
    const started = startWithRoutes();
    started.masters[1].kill();
    started.cluster.expireSessions(started.masters[1]);
    return { ...started, late: started.cluster.master('late') };
  }

  test('if its process is paused between the two', () => {
    const { cluster, publish, count, setRoute } = join();
    publish('same', 20, 100);
    setRoute('late', { delayMs: 50 });
    publish('same', 1, 25);
    cluster.world.clock.skip(1_500);
    cluster.run(8_000);
    expect(count('same')).toBe(21);
  });

  test('if the request is seconds late, and the leader fails just after it', () => {
    const { cluster, masters, publish, count, replace, setRoute, late } = join();
    cluster.run(300);
    setRoute('late', { delayMs: 5_000 });
    publish('single', 1, 5_100);
    replace(masters[0], late);
    expect(count('single')).toBe(1);
  });

  test('if it has read the receipt from the tree, and the leader fails just after the request', () => {
    const { cluster, masters, publish, count, replace } = start();
    cluster.run(2_000);
    masters[1].transport.setConnected(false);
    masters[1].transport.setConnected(true);
    cluster.world.intercept = ({ subject, to, from }) => {
      if (from === 'm2' && subject.includes('session')) return { delayMs: 10 };
      return subject === 'mz.task.submit' && to === 'm2' ? { delayMs: 300 } : 'deliver';
    };
    publish('single', 1, 400);
    replace(masters[0], masters[1]);
    expect(count('single')).toBe(1);
  });

  test('if the request is seconds late, and was handled before the first marker', () => {
    const { cluster, publish, count, setRoute } = startWithRoutes(1);
    cluster.master('late');
    cluster.world.runUntil(() => cluster.world.listSubjects('late').includes('mz.task.submit'));
    setRoute('late', { delayMs: 5_000 });
    publish('single', 1, 15_000);
    expect(count('single')).toBe(1);
  });
});

test('a standby that is elected during a recount does not claim to have missed requests', () => {
  const { cluster, masters, sender, publish, replace } = start();
  const markers: Message[] = [];
  sender.subscribe('mz.submissions.all', ({ payload }) => markers.push(readMessage(payload)));
  publish('same', 4, 10);
  masters[0].kill();
  cluster.run(100);
  replace(masters[0], masters[1]);
  expect(markers).toContainEqual(expect.objectContaining({ type: 'marker', isLeaders: false }));
  expect(markers).not.toContainEqual(expect.objectContaining({ isLeaders: true }));
});

test.each([2, 3])('with %i masters, a connected leader gets what only it has missed', (masters) => {
  const { cluster, sender, publish, count, setRoute } = startWithRoutes(masters);
  publish('same', 2, 10);
  // The markers of the standbys are lost too.
  cluster.world.intercept = ({ subject, to }) =>
    to === 'm1' && /submit|submissions/.test(subject) ? 'lose' : 'deliver';
  publish('same', 3, 10);
  sender.publish('mz.task.submit', task('single'));
  const asked = cluster.send('task.submit', task('asked'));
  cluster.run(3_000);
  setRoute('m1', 'deliver');
  cluster.run(5_000);
  expect([count('same'), count('single'), count('asked')]).toEqual([5, 1, 1]);
  expect(asked.answer).toMatchObject({ state: 'TASK_QUEUED' });

  // The leader takes the next three for the missed ones, until a standby forwards them too.
  publish('same', 4, 10);
  cluster.run(5_000);
  expect(count('same')).toBe(9);
  publish('same', 4, 50);
  expect(count('same')).toBe(13);
});

test('requests that reach the leader late, after a standby has forwarded them, are not repeated', () => {
  const { cluster, publish, count, setRoute } = startWithRoutes();
  setRoute('m1', { delayMs: 15_000 });
  publish('single');
  publish('same', 3, 2_000);
  cluster.run(4_000);
  expect([count('single'), count('same')]).toEqual([1, 3]);
  cluster.run(20_000);
  expect([count('single'), count('same')]).toEqual([1, 3]);
});

test('a request that reaches the standby late, after its receipt, is not repeated', () => {
  const { cluster, masters, publish, count, replace } = start();
  // Until then, the standby would take the receipts for those of requests before its start.
  cluster.run(1_000);
  cluster.world.intercept = ({ from, to }) =>
    from === 'sender' && to === 'm2' ? { delayMs: 3_000 } : 'deliver';
  publish('late', 2, 10);
  cluster.run(100);
  replace(masters[0], masters[1]);
  cluster.run(5_000);
  expect(count('late')).toBe(2);
});

test.each([2, 3])('with %i masters, requests that wait for an agent delay no others', (size) => {
  const { cluster, masters, sender, publish, count, listErrors } = start(size);
  cluster.agent('a1', masters[0]);
  cluster.run(5_000);
  let isRouteBroken = false;
  cluster.world.intercept = ({ subject, to }) =>
    to === 'a1' || (isRouteBroken && subject === 'mz.task.submit' && to === 'm1')
      ? 'lose'
      : 'deliver';
  for (let round = 1; round <= 10; round++) {
    const directory = { cwd: `/home/ada/${round}`, cwdMarker: `.mesozoo-${'0'.repeat(32)}` };
    sender.publish('mz.task.submit', task('slow', directory));
    isRouteBroken = round === 2;
    if (isRouteBroken) publish('missed', 1, 10);
    isRouteBroken = false;
    publish('quick', 1, 1_000);
    expect(count('quick')).toBe(round);
  }
  expect(count('missed')).toBe(1);
  expect(listErrors().length).toBeLessThan(10);
  cluster.run(10_000);
  expect([count('quick'), count('missed'), listErrors().length]).toEqual([10, 1, 10]);
});
