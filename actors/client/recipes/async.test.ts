import { getEventListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { wrapClient } from '../session/async.ts';
import { createRecipes, type Recipes } from './async.ts';
import { recipeWorld } from './testing/recipe-world.ts';

describe('the façade', () => {
  function setUp() {
    const world = recipeWorld();
    const [a, b] = [world.open('a'), world.open('b')];
    const until = async <Value>(promise: Promise<Value>): Promise<Value> => {
      let settled = false;
      const settle = () => {
        settled = true;
      };
      promise.then(settle, settle);
      const endMs = world.cluster.world.nowMs + 30_000;
      while (!settled && world.cluster.world.nowMs < endMs) {
        world.cluster.run(5);
        await setImmediate();
      }
      expect(settled).toBe(true);
      return promise;
    };
    return { ...world, a, b, until, of: (program: typeof a) => createRecipes(program, program) };
  }

  test('aborts `lost` before another client acquires, when the holder’s session is closed', async () => {
    const { a, b, of, until } = setUp();
    const first = await until(of(a).lock('/l').acquire());
    const second = of(b).lock('/l').acquire();
    let wasLost = false;
    first.lost.addEventListener('abort', () => {
      wasLost = true;
    });
    a.client.close();
    const held = await until(second);
    expect(wasLost).toBe(true);
    expect(first.isHeld()).toBe(false);
    expect(held.token).toBeGreaterThan(first.token);
  });

  test('stops waiting when its signal is aborted, and then blocks no other contender', async () => {
    const { a, b, of, until, children } = setUp();
    const first = await until(of(a).lock('/l').acquire());
    const giveUp = new AbortController();
    const second = of(b).lock('/l').acquire({ signal: giveUp.signal });
    giveUp.abort(new Error('enough'));
    await expect(until(second)).rejects.toThrow('enough');
    expect(children('/l')).toHaveLength(1);
    expect(first.isHeld()).toBe(true);
    await until(first.release());
    expect(first.lost.aborted).toBe(false);
  });

  const waits: Record<string, (recipes: Recipes, signal: AbortSignal) => unknown> = {
    lock: (recipes, signal) => recipes.lock('/p').tryAcquire(9_000, { signal }),
    doubleBarrier: (recipes, signal) =>
      recipes.doubleBarrier({ path: '/p', members: 2, member: 'a' }).enter({ signal }),
    group: (recipes, signal) => recipes.group('/p').join({ name: 'a' }, { signal }),
  };

  test.each(Object.keys(waits))(
    'an aborted %s leaves no znode, at any of its steps',
    async (name) => {
      const { cluster, a, b, of, until, children } = setUp();
      if (name === 'lock') await until(of(b).lock('/p').acquire());
      const before = children('/p');
      for (const delayMs of [0, 1, 3, 10, 200]) {
        const abort = new AbortController();
        const call = Promise.allSettled([waits[name]!(of(a), abort.signal)]);
        cluster.run(delayMs);
        abort.abort();
        await call;
        cluster.run(500);
        expect(children('/p')).toEqual(before);
        expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
      }
    },
  );

  test('an aborted take returns the entry or leaves it in the queue', async () => {
    const { cluster, a, of, until } = setUp();
    const queue = of(a).queue('/q');
    const outcomes = new Set<boolean>();
    for (let delayMs = 0; delayMs < 20; delayMs += 0.5) {
      await until(queue.put('entry'));
      const abort = new AbortController();
      const call = queue.take({ signal: abort.signal }).catch(() => undefined);
      cluster.run(delayMs);
      abort.abort();
      const isTaken = (await until(call)) !== undefined;
      cluster.run(100);
      expect((await until(queue.poll())) === undefined).toBe(isTaken);
      outcomes.add(isTaken);
    }
    expect(outcomes.size).toBe(2);
  });

  test('an abort is indefinite only if a write is in flight', async () => {
    const { cluster, a, of, until } = setUp();
    const abort = new AbortController();
    const { signal } = abort;
    const calls = Promise.allSettled([
      of(a).counter('/c').add(1, { signal }),
      of(a).queue('/q').put('entry', { signal }),
      wrapClient(a.client).request('create', { path: '/n' }, { signal }),
    ]);
    abort.abort('enough');
    const reason = { code: 'ABORTED', definite: false, cause: 'enough' };
    expect(await calls).toMatchObject([{ reason: 'enough' }, { reason }, { reason }]);
    cluster.run(500);
    expect(await until(of(a).counter('/c').get())).toBe(0);
  });

  test('aborted watches report nothing', async () => {
    const { cluster, a, of, write } = setUp();
    const abort = new AbortController();
    const { signal } = abort;
    const seen: unknown[] = [];
    const see = (event: unknown) => void seen.push(event);
    const session = wrapClient(a.client);
    a.client.onEvent(see);
    session.follow('get', '/w', see, { signal });
    of(a).group('/w').watch(see, { signal });
    const calls = Promise.allSettled([
      session.request('exists', { path: '/w', watch: true }, { signal }),
      of(a).cachedTree({ path: '/w', signal }, see),
    ]);
    abort.abort('enough');
    expect(await calls).toMatchObject([{ reason: 'enough' }, { reason: 'enough' }]);
    cluster.run(200);
    write('create', { path: '/w' });
    cluster.run(200);
    expect(seen).toEqual([]);
  });

  test('times out even while no coord responds', async () => {
    const { cluster, a, of, until } = setUp();
    for (const { process } of cluster.members) process.pause();
    expect(await until(of(a).lock('/l').tryAcquire(500))).toBeUndefined();
  });

  test('rejects a candidate whose znode was deleted', async () => {
    const { cluster, a, of, until, children, write } = setUp();
    const options = { parent: '/leaders', prefix: 'c_' };
    const first = await until(of(a).election(options).acquire());
    const second = of(a)
      .election(options)
      .acquire()
      .then(
        () => 'elected',
        ({ code }) => code,
      );
    cluster.run(200);
    expect(children('/leaders')).toHaveLength(2);
    write('delete', { path: `/leaders/${children('/leaders')[1]}` });
    await until(first.release());
    expect(await until(second)).toBe('NO_NODE');
  });
});
