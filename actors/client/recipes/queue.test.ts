import { describe, expect, test, vi } from 'vitest';
import { scaleCases } from '#tests/long-form.ts';
import type { Result } from '../contract.ts';
import { toText } from './common.ts';
import { Queue } from './queue.ts';
import { recipeWorld } from './testing/recipe-world.ts';

function setUp(seed = 1) {
  const world = recipeWorld(seed);
  const taken: string[] = [];
  const record = (result: Result<Uint8Array | undefined>) => {
    if (!result.ok) taken.push(result.error.code);
    else taken.push(result.value === undefined ? 'nothing' : toText(result.value));
  };
  let put = 0;
  const done = (error: Error | undefined) => {
    if (error !== undefined) throw error;
    put += 1;
  };
  const openQueue = (name: string) => new Queue(world.open(name), '/queue');
  return { ...world, taken, note: record, done, queueOf: openQueue, put: () => put };
}

describe('a queue against three real coords', () => {
  test('returns entries by priority, then in FIFO order', () => {
    const { cluster, taken, note, done, queueOf, put, children } = setUp();
    const queue = queueOf('a');
    for (const text of ['one', 'two', 'three']) queue.put(text, done);
    queue.put('urgent', done, 1);
    cluster.until('all are put', () => put() === 4);
    expect(children('/queue')[0]).toBe('entry-001-0000000003');
    for (let each = 1; each <= 5; each++) {
      queue.poll(note);
      cluster.until('it is answered', () => taken.length === each);
    }
    expect(taken).toEqual(['urgent', 'one', 'two', 'three', 'nothing']);
  });

  test('is listed again only after an entry was added, or many were taken by others', () => {
    const { cluster, taken, note, open, write } = setUp();
    const add = (name: string) => write('create', { path: `/queue/entry-${name}`, data: name });
    const name = (index: number) => `100-${String(index).padStart(10, '0')}`;
    const remove = (index: number) => write('delete', { path: `/queue/entry-${name(index)}` });
    write('create', { path: '/queue' });
    for (let index = 0; index < 16; index++) add(name(index));
    const program = open('a');
    const request = vi.spyOn(program.client, 'request');
    const queue = new Queue(program, '/queue');
    const take = () => {
      cluster.run(50);
      queue.take(note);
      cluster.until('it is answered', () => taken.length > 0);
      return [taken.pop(), request.mock.calls.filter(([kind]) => kind === 'children').length];
    };
    expect([take(), take()]).toEqual([
      [name(0), 1],
      [name(1), 1],
    ]);
    remove(2);
    expect(take()).toEqual([name(3), 1]);
    // The number of children stays the same.
    remove(4);
    add('001-0000000016');
    expect(take()).toEqual(['001-0000000016', 2]);
    for (let index = 5; index < 15; index++) remove(index);
    expect(take()).toEqual([name(15), 3]);
  });

  test('works across wraparound of the sequence number', () => {
    const { cluster, taken, note, queueOf, write } = setUp();
    write('create', { path: '/queue' });
    for (const [name, data] of [
      ['entry-100--2147483648', 'second'],
      ['entry-100-2147483647', 'first'],
      ['entry-099--2147483647', 'urgent'],
      ['entry-100-1', 'none'],
    ])
      write('create', { path: `/queue/${name}`, data });
    const queue = queueOf('a');
    for (let each = 1; each <= 4; each++) {
      queue.poll(note);
      cluster.until('it is answered', () => taken.length === each);
    }
    expect(taken).toEqual(['urgent', 'first', 'second', 'nothing']);
  });

  test.each(scaleCases([1, 2, 3]))(
    'delivers each entry to one consumer while coords are killed, seed %i',
    (seed) => {
      const { cluster, taken, note, done, queueOf, put } = setUp(seed);
      const from = queueOf('putter');
      for (const name of ['a', 'b', 'c']) {
        const queue = queueOf(name);
        const next = () =>
          queue.take((result) => {
            note(result);
            next();
          });
        next();
      }
      const entries = Array.from({ length: 60 }, (_, index) => `e${index}`);
      for (const entry of entries.slice(0, 30)) from.put(entry, done);
      cluster.run(40);
      cluster.leader()!.process.crash('process');
      for (const entry of entries.slice(30)) from.put(entry, done);
      cluster.until('all are put', () => put() === 60);
      cluster.until('all are taken', () => taken.length >= 60);
      cluster.run(1_000);
      expect([...taken].sort()).toEqual([...entries].sort());
    },
  );

  test('lets a consumer wait until it is stopped', () => {
    const { cluster, taken, note, done, queueOf, put, children } = setUp();
    const queue = queueOf('a');
    const waiting = queue.take(note);
    cluster.run(200);
    expect(taken).toEqual([]);
    waiting.stop();
    queue.put('one', done);
    cluster.until('it is put', () => put() === 1);
    cluster.run(200);
    expect(children('/queue')).toHaveLength(1);
    queue.take(note);
    cluster.until('it is taken', () => taken.length === 1);
    expect(taken).toEqual(['one']);
  });
});
