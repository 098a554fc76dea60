import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TreeEvent } from '#protocol/znodes/operations.ts';
import { scaleRuns } from '#tests/long-form.ts';
import type { WatchKind, WatchRemoval } from '../model/contract.ts';
import { runAtOnce, type Steps } from '../model/steps.ts';
import { create, Driver, remove, set, testSessionId } from '../testing/driver.ts';
import { createWatchTable } from './watches.ts';

const ann = testSessionId(1);
const bob = testSessionId(2);
const types = ['created', 'deleted', 'dataChanged', 'childrenChanged'] as const;
const at = (type: TreeEvent['type'], path = '/a'): TreeEvent => ({ type, path });

describe('which events fire which watches', () => {
  test.each([
    ['data', ['created', 'deleted', 'dataChanged']],
    ['exist', ['created', 'deleted', 'dataChanged']],
    ['child', ['deleted', 'childrenChanged']],
    ['persistent', ['created', 'deleted', 'dataChanged', 'childrenChanged']],
    ['recursive', ['created', 'deleted', 'dataChanged']],
  ] as const)('a %s watch', (kind, expected) => {
    const fired = types.filter((type) => {
      const table = createWatchTable();
      table.add(ann, kind, '/a');
      return table.fire(at(type)).length > 0;
    });
    expect(fired).toEqual(expected);
  });
});

describe('watches', () => {
  test('fire once', () => {
    const table = createWatchTable();
    table.add(ann, 'data', '/a');
    expect(table.fire(at('dataChanged'))).toEqual([ann]);
    expect(table.fire(at('dataChanged'))).toEqual([]);
    expect(table.count(ann)).toBe(0);
  });

  test('of other paths do not fire', () => {
    const table = createWatchTable();
    table.add(ann, 'data', '/a');
    table.add(ann, 'child', '/a');
    for (const type of types) expect(table.fire(at(type, '/a/b'))).toEqual([]);
    expect(table.count(ann)).toBe(2);
  });

  test('that are set twice count once', () => {
    const table = createWatchTable();
    for (const kind of ['data', 'data', 'exist'] as const) table.add(ann, kind, '/a');
    expect(table.count(ann)).toBe(1);
    expect(table.fire(at('dataChanged'))).toEqual([ann]);
  });

  test('on both data and children yield one event for a deletion', () => {
    const table = createWatchTable();
    table.add(ann, 'data', '/a');
    table.add(bob, 'child', '/a');
    table.add(ann, 'child', '/a');
    expect(table.fire(at('deleted'))).toEqual([ann, bob]);
    expect(table.count(ann) + table.count(bob)).toBe(0);
  });

  test('of several sessions fire in the order in which they were set', () => {
    const table = createWatchTable();
    table.add(bob, 'exist', '/a');
    table.add(ann, 'data', '/a');
    expect(table.fire(at('created'))).toEqual([bob, ann]);
  });

  test('are removed with their session', () => {
    const table = createWatchTable();
    table.add(ann, 'data', '/a');
    table.add(ann, 'child', '/b');
    table.add(bob, 'data', '/a');
    table.removeSession(ann);
    table.removeSession(testSessionId(3));
    expect(table.count(ann)).toBe(0);
    expect(table.fire(at('dataChanged'))).toEqual([bob]);
    expect(table.fire(at('childrenChanged', '/b'))).toEqual([]);
  });

  test('are limited per session', () => {
    const table = createWatchTable();
    for (let index = 0; index < limits.watchesPerSession; index++)
      table.add(ann, index % 2 === 0 ? 'data' : 'child', `/a${index}`);
    expect(() => table.add(ann, 'data', '/more')).toThrow(MesozooError);
    expect(() => table.add(ann, 'data', '/a0')).not.toThrow();
    expect(() => table.add(bob, 'data', '/more')).not.toThrow();
    expect(table.count(ann)).toBe(limits.watchesPerSession);
    table.fire(at('dataChanged', '/a0'));
    expect(() => table.add(ann, 'data', '/more')).not.toThrow();
  });

  test('see the events of the tree', () => {
    const driver = new Driver();
    const session = driver.open();
    session.write(create('/a', { data: 'x' }));
    const table = createWatchTable();
    table.add(ann, 'exist', '/a/new');
    table.add(bob, 'child', '/a');
    const fired = (events: readonly TreeEvent[]) =>
      events.flatMap((event) => table.fire(event).map((id) => [id, event.type, event.path]));
    expect(fired(session.write(create('/a/new')).events)).toEqual([
      [ann, 'created', '/a/new'],
      [bob, 'childrenChanged', '/a'],
    ]);
    expect(fired(session.write(set('/a/new', 'x')).events)).toEqual([]);
    table.add(ann, 'data', '/a/new');
    table.add(ann, 'child', '/a/new');
    expect(fired(session.write(remove('/a/new')).events)).toEqual([[ann, 'deleted', '/a/new']]);
  });
});

describe('persistent watches', () => {
  test('fire repeatedly until they are removed', () => {
    const table = createWatchTable();
    table.add(ann, 'persistent', '/a');
    table.add(bob, 'recursive', '/a');
    for (let round = 0; round < 2; round++)
      expect(table.fire(at('dataChanged'))).toEqual([ann, bob]);
    expect(table.remove(bob, 'recursive', '/a')).toBe(true);
    expect(table.remove(bob, 'recursive', '/a')).toBe(false);
    expect(table.fire(at('dataChanged'))).toEqual([ann]);
  });

  test('that are recursive see their own node, but no sibling', () => {
    const table = createWatchTable();
    table.add(ann, 'recursive', '/a');
    table.add(bob, 'recursive', '/');
    expect(table.fire(at('created', '/a/b/c'))).toEqual([ann, bob]);
    expect(table.fire(at('created', '/ab'))).toEqual([bob]);
    expect(table.fire(at('childrenChanged', '/a/b'))).toEqual([]);
  });

  test('coexist with a one-shot watch', () => {
    const table = createWatchTable();
    for (const kind of ['data', 'child', 'persistent', 'recursive'] as const)
      table.add(ann, kind, '/a');
    expect(table.total).toBe(4);
    expect(table.fire(at('deleted'))).toEqual([ann]);
    expect(table.total).toBe(2);
    expect(table.has(ann, 'any', '/a')).toBe(true);
    expect(table.has(ann, 'data', '/a')).toBe(false);
  });
});

test('the watches of a session end at once, and are freed in the background', () => {
  const background: Steps[] = [];
  const table = createWatchTable((steps) => background.push(steps));
  for (let index = 0; index < 100; index++) {
    table.add(ann, 'data', `/d${index}`);
    table.add(ann, 'persistent', `/p${index}`);
  }
  table.add(bob, 'data', '/d1');
  table.removeSession(ann);
  expect(background).toHaveLength(2);
  table.add(ann, 'data', '/d2');
  expect(table.total).toBe(2);
  expect([...table.paths()].map(([path]) => path)).toEqual(['/d1', '/d2']);
  expect(table.fire(at('dataChanged', '/d1'))).toEqual([bob]);
  expect(table.fire(at('dataChanged', '/p1'))).toEqual([]);
  for (const steps of background) runAtOnce(steps);
  expect(table.mayFire(at('dataChanged', '/d3'))).toBe(false);
  expect(table.fire(at('dataChanged', '/d2'))).toEqual([ann]);
  expect(table.total).toBe(0);
});

test('the watch table behaves like a plain list of watches', async () => {
  const kinds = ['data', 'exist', 'child', 'persistent', 'recursive'] as const;
  const session = fc.constantFrom(ann, bob);
  const path = fc.constantFrom('/', '/a', '/a/b', '/ab');
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.tuple(fc.constant('add' as const), session, path) },
    { weight: 1, arbitrary: fc.tuple(fc.constant('remove' as const), session, path) },
    { weight: 2, arbitrary: fc.tuple(fc.constant('fire' as const), session, path) },
    { weight: 1, arbitrary: fc.tuple(fc.constant('end' as const), session, path) },
  );
  const steps = fc.array(fc.tuple(step, fc.nat(59)), { maxLength: 40 });
  await fc.assert(
    fc.property(steps, (all) => {
      const table = createWatchTable();
      let plain: { session: SessionId; kind: WatchKind; path: string }[] = [];
      for (const [[what, who, where], choice] of all) {
        const kind = kinds[choice % 5]!;
        const own = kind === 'exist' ? 'data' : kind;
        const isSame = (watch: (typeof plain)[number], wanted: WatchRemoval) =>
          watch.session === who &&
          watch.path === where &&
          (wanted === 'any' || watch.kind === wanted);
        if (what === 'add') {
          table.add(who, kind, where);
          if (!plain.some((watch) => isSame(watch, own)))
            plain.push({ session: who, kind: own, path: where });
        } else if (what === 'remove') {
          const wanted = choice % 4 === 0 ? 'any' : own;
          const kept = plain.filter((watch) => !isSame(watch, wanted));
          expect(table.remove(who, wanted, where)).toBe(kept.length < plain.length);
          plain = kept;
        } else if (what === 'end') {
          table.removeSession(who);
          plain = plain.filter((watch) => watch.session !== who);
        } else {
          const type = types[choice % 4]!;
          const ofChildren = type === 'childrenChanged';
          const fires = ({ kind: set, path: watched }: (typeof plain)[number]) => {
            const isBelow = watched === '/' || where === watched || where.startsWith(`${watched}/`);
            if (set === 'recursive') return !ofChildren && isBelow;
            if (watched !== where || set === 'persistent') return watched === where;
            return set === 'child' ? ofChildren || type === 'deleted' : !ofChildren;
          };
          const notified = [...table.fire(at(type, where))];
          const expected = new Set(plain.filter(fires).map((watch) => watch.session));
          expect(notified.sort()).toEqual([...expected].sort());
          const stays = ({ kind: set }: (typeof plain)[number]) =>
            set === 'persistent' || set === 'recursive';
          plain = plain.filter((watch) => stays(watch) || !fires(watch));
        }
        expect(table.total).toBe(plain.length);
        for (const [listed, sessions] of table.paths())
          expect([...sessions].sort()).toEqual(
            [
              ...new Set(
                plain.filter((watch) => watch.path === listed).map((watch) => watch.session),
              ),
            ].sort(),
          );
        for (const [listed, paths] of table.sessions())
          expect([...paths].sort()).toEqual(
            [
              ...new Set(
                plain.filter((watch) => watch.session === listed).map((watch) => watch.path),
              ),
            ].sort(),
          );
        expect([...table.sessions()].length).toBe(new Set(plain.map((w) => w.session)).size);
      }
    }),
    { numRuns: scaleRuns(300) },
  );
});

test('all sessions together are limited by the memory of their watches, except those with a reserve', () => {
  const table = createWatchTable(undefined, () => 4000);
  const [first, second, master] = ['1', '2', '3'] as SessionId[] as [
    SessionId,
    SessionId,
    SessionId,
  ];
  const long = `/${'a'.repeat(4000)}`;
  const removals = [
    () => table.remove(first, 'data', long),
    () => table.fire({ type: 'deleted', path: long }),
    () => table.removeSession(first),
  ];
  for (const remove of removals) {
    table.add(first, 'data', long);
    expect(() => table.add(second, 'data', '/b')).toThrow('--znode-data-mib');
    table.add(master, 'data', '/b', true);
    remove();
    table.add(second, 'data', '/b');
    table.fire({ type: 'deleted', path: '/b' });
  }
});
