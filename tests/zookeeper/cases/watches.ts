/**
 * Watch cases: which events each kind of watch gets, how often and in which order, and how watches
 * are restored after a reconnect.
 */
import { type Row, type RowGroup, rowRoot as t } from '../row.ts';
import type { Speaker } from '../speaker.ts';
import { createFlags, openAcl, permissions } from '../wire/records.ts';
import {
  addWatch,
  auth,
  checkWatches,
  create,
  exists,
  getChildren,
  getChildren2,
  getData,
  type Request,
  remove,
  removeWatches,
  setAcl,
  setData,
  setWatches,
  setWatches2,
  watcherTypes,
  watchModes,
} from '../wire/requests.ts';

/**
 * On a tree with /t/x and /t/x/c, client b sets the watches, then client a makes the changes one at
 * a time.
 */
const watchRow = (name: string, watches: readonly Request[], changes: readonly Request[]): Row => ({
  name,
  async play({ a, b }) {
    await a.ask(create(`${t}/x`, { data: 'x' }), create(`${t}/x/c`));
    await b.ask(...watches);
    for (const change of changes) await a.ask(change);
  },
});

const data = getData(`${t}/x`, true);
const child = getChildren(`${t}/x`, true);
const exist = exists(`${t}/x`, true);
const absent = exists(`${t}/n`, true);
const persistent = addWatch(`${t}/x`, watchModes.persistent);
const recursive = addWatch(`${t}/x`, watchModes.persistentRecursive);

const changesOfAllKinds = [
  setData(`${t}/x`, '1'),
  setData(`${t}/x`, '2'),
  create(`${t}/x/d`),
  setData(`${t}/x/d`, '3'),
  create(`${t}/x/d/e`),
  setAcl(`${t}/x`, openAcl),
  remove(`${t}/x/d/e`),
  remove(`${t}/x/d`),
  remove(`${t}/x/c`),
  remove(`${t}/x`),
  create(`${t}/x`),
  remove(`${t}/x`),
];

/**
 * Client a disconnects, and client b makes the changes. Then a resumes its session and restores its
 * watches.
 */
const comeBack = (
  name: string,
  changes: readonly Request[],
  told: (a: Speaker, sinceZxid: bigint) => readonly Request[],
): Row => ({
  name,
  async play({ a, b }) {
    await a.ask(create(`${t}/x`, { data: 'x' }), create(`${t}/x/c`));
    const sinceZxid = a.lastZxid;
    a.drop();
    if (changes.length > 0) await b.ask(...changes);
    await a.connect({
      sessionId: a.session,
      password: a.password,
      lastZxidSeen: sinceZxid,
      readOnly: false,
    });
    await a.ask(...told(a, sinceZxid));
    await b.ask<unknown>(exists(`${t}/y`), create(`${t}/y`), setData(t, 'the end'));
  },
});
const everything = {
  data: [`${t}/x`, `${t}/x/c`],
  exist: [`${t}/n`, `${t}/x`],
  child: [`${t}/x`, `${t}/x/c`],
};

const rows: readonly Row[] = [
  watchRow(
    'data watch fires once on a change',
    [data],
    [setData(`${t}/x`, '1'), setData(`${t}/x`, '2')],
  ),
  watchRow('data watch fires on deletion', [data], [remove(`${t}/x/c`), remove(`${t}/x`)]),
  watchRow('data watch ignores children', [data], [create(`${t}/x/d`), remove(`${t}/x/d`)]),
  watchRow(
    'getData on a missing znode sets no watch',
    [getData(`${t}/n`, true)],
    [create(`${t}/n`)],
  ),
  watchRow('exist watch fires on creation', [absent], [create(`${t}/n`), setData(`${t}/n`, '1')]),
  watchRow(
    'exist watch fires on a change',
    [exist],
    [setData(`${t}/x`, '1'), setData(`${t}/x`, '2')],
  ),
  watchRow('exist watch fires on deletion', [exist], [remove(`${t}/x/c`), remove(`${t}/x`)]),
  watchRow(
    "child watch fires once on a child's creation",
    [child],
    [create(`${t}/x/d`), create(`${t}/x/e`)],
  ),
  watchRow("child watch fires on a child's deletion", [child], [remove(`${t}/x/c`)]),
  watchRow(
    'child watch ignores data changes',
    [child],
    [setData(`${t}/x`, '1'), setData(`${t}/x/c`, '1')],
  ),
  watchRow('child watch ignores grandchildren', [child], [create(`${t}/x/c/d`)]),
  watchRow(
    'child watch fires on the deletion of its znode',
    [child],
    [remove(`${t}/x/c`), remove(`${t}/x`)],
  ),
  watchRow(
    'getChildren on a missing znode sets no watch',
    [getChildren(`${t}/n`, true)],
    [create(`${t}/n`)],
  ),
  watchRow('child watch of getChildren2', [getChildren2(`${t}/x`, true)], [create(`${t}/x/d`)]),
  watchRow(
    'a deletion sends one event for data, exist and child watches',
    [data, child, exist, getChildren(`${t}/x/c`, true), getData(`${t}/x/c`, true)],
    [remove(`${t}/x/c`), remove(`${t}/x`)],
  ),
  watchRow(
    'watches that are set twice fire once',
    [data, data, exist, exist, child, child],
    [setData(`${t}/x`, '1'), create(`${t}/x/d`)],
  ),
  watchRow('setACL fires nothing', [data, child, exist], [setAcl(`${t}/x`, openAcl)]),
  watchRow(
    'a sequential and an ephemeral creation',
    [getChildren(t, true)],
    [create(`${t}/s-`, { flags: createFlags.ephemeralSequential })],
  ),
  watchRow('persistent watch gets every event of its znode', [persistent], changesOfAllKinds),
  watchRow(
    'recursive watch gets the events of all descendants, but no child events',
    [recursive],
    changesOfAllKinds,
  ),
  watchRow(
    'recursive watch on the test root',
    [addWatch(t, watchModes.persistentRecursive)],
    changesOfAllKinds,
  ),
  watchRow(
    'persistent watch on a missing znode',
    [addWatch(`${t}/n`, watchModes.persistent)],
    [create(`${t}/n`), setData(`${t}/n`, '1'), create(`${t}/n/c`)],
  ),
  watchRow(
    'addWatch of an unknown mode',
    [addWatch(`${t}/x`, 2), addWatch(`${t}/x`, -1)],
    [setData(`${t}/x`, '1')],
  ),
  watchRow('addWatch twice', [persistent, persistent], [setData(`${t}/x`, '1')]),
  watchRow('addWatch persistent, then recursive', [persistent, recursive], changesOfAllKinds),
  watchRow('addWatch recursive, then persistent', [recursive, persistent], changesOfAllKinds),
  watchRow(
    'two recursive watches, one inside the other',
    [addWatch(t, watchModes.persistentRecursive), recursive],
    [setData(`${t}/x`, '1'), create(`${t}/x/d`)],
  ),
  {
    name: 'a writer gets its own event before the reply',
    async play({ a }) {
      await a.ask(create(`${t}/x`));
      await a.ask<unknown>(
        data,
        child,
        setData(`${t}/x`, '1'),
        create(`${t}/x/c`),
        getData(`${t}/x`),
      );
    },
  },
  {
    name: 'each of two sessions gets the event',
    async play({ a, b, c }) {
      await a.ask(create(`${t}/x`));
      await b.ask(data);
      await c.ask(data);
      await a.ask(setData(`${t}/x`, '1'));
      await b.hears();
      await c.hears();
    },
  },
  {
    name: 'closing a session fires the watches on its ephemerals',
    async play({ a, b }) {
      await a.ask(create(`${t}/e1`, { flags: createFlags.ephemeral }));
      await b.ask<unknown>(getData(`${t}/e1`, true), getChildren(t, true));
      await a.finish();
      await b.hears(2);
    },
  },
  ...removals(),
  comeBack('setWatches after nothing has changed', [], (_a, since) => [
    setWatches(since, { data: everything.data, child: everything.child, exist: [`${t}/n`] }),
  ]),
  comeBack(
    'setWatches after changes fires at once',
    [setData(`${t}/x`, '1'), create(`${t}/n`), create(`${t}/x/d`)],
    (_a, since) => [setWatches(since, everything)],
  ),
  comeBack(
    'setWatches after deletions fires at once',
    [remove(`${t}/x/c`), remove(`${t}/x`)],
    (_a, since) => [setWatches(since, everything)],
  ),
  {
    name: 'setWatches after changes to a znode that is no longer readable',
    async play({ a, b }) {
      await a.ask(create(`${t}/x`, { data: 'x' }), create(`${t}/x/c`));
      const since = a.lastZxid;
      await b.ask(auth('digest', 'ann:secret'));
      const closed = [{ perms: permissions.all, scheme: 'auth', id: '' }];
      await b.ask<unknown>(setData(`${t}/x`, '1'), create(`${t}/x/d`), setAcl(`${t}/x`, closed));
      const paths = [`${t}/x`];
      await a.ask(setWatches(since, { data: paths, exist: paths, child: paths }));
      await b.ask(setAcl(`${t}/x`, openAcl));
      await b.ask<unknown>(setData(`${t}/x`, '2'), create(`${t}/x/e`));
    },
  },
  comeBack('setWatches restores the watches that did not fire', [], (_a, since) => [
    setWatches(since, { data: [t], exist: [`${t}/y`], child: [t] }),
  ]),
  comeBack('empty setWatches', [], (_a, since) => [setWatches(since, {})]),
  comeBack(
    'setWatches2 fires at once like setWatches',
    [setData(`${t}/x`, '1'), create(`${t}/n`), create(`${t}/x/d`)],
    (_a, since) => [setWatches2(since, everything)],
  ),
  comeBack(
    'setWatches2 restores persistent watches without firing them',
    [setData(t, '1')],
    (_a, since) => [setWatches2(since, { persistent: [t] })],
  ),
  comeBack(
    'setWatches2 restores recursive watches without firing them',
    [setData(t, '1')],
    (_a, since) => [setWatches2(since, { recursive: [t] })],
  ),
];

function removals(): readonly Row[] {
  const { children, data: dataType, any, persistent: one, persistentRecursive: all } = watcherTypes;
  const typesOf = (ask: (path: string, type: number) => Request) =>
    [children, dataType, any, one, all, 0, 6].map((type) => ask(`${t}/x`, type));
  const afterwards = [setData(`${t}/x`, '1'), create(`${t}/x/d`)];
  const removalsFrom = (what: string, watches: readonly Request[]) =>
    [children, dataType, any, one, all].map((type) =>
      watchRow(
        `removeWatches of type ${type} from ${what}`,
        [...watches, removeWatches(`${t}/x`, type)],
        afterwards,
      ),
    );
  return [
    watchRow('checkWatches of every type where nothing is watched', typesOf(checkWatches), []),
    watchRow('checkWatches of every type with a data watch', [data, ...typesOf(checkWatches)], []),
    watchRow(
      'checkWatches of every type with a child watch',
      [child, ...typesOf(checkWatches)],
      [],
    ),
    watchRow(
      'checkWatches of every type with a persistent watch',
      [persistent, ...typesOf(checkWatches)],
      [],
    ),
    watchRow(
      'checkWatches of every type with a recursive watch',
      [recursive, ...typesOf(checkWatches)],
      [],
    ),
    watchRow(
      'removeWatches of every type where nothing is watched',
      typesOf(removeWatches),
      afterwards,
    ),
    ...removalsFrom('data and child watch', [data, child]),
    ...removalsFrom('a persistent watch', [persistent]),
    ...removalsFrom('a recursive watch', [recursive]),
    watchRow(
      'removeWatches of an exist watch',
      [absent, removeWatches(`${t}/n`, dataType)],
      [create(`${t}/n`)],
    ),
  ];
}

export const watchRows: RowGroup = { group: 'watches', rows };
