/**
 * Watch cases: which events each kind of watch gets, how often and in which order, and how watches
 * are restored after a reconnect.
 */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import type { TranscriptClient } from '../transcript-client.ts';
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
const watchCase = (
  name: string,
  watches: readonly Request[],
  changes: readonly Request[],
): ConformanceCase => ({
  name,
  async run({ a, b }) {
    await a.request(create(`${t}/x`, { data: 'x' }), create(`${t}/x/c`));
    await b.request(...watches);
    for (const change of changes) await a.request(change);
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
const reconnectCase = (
  name: string,
  changes: readonly Request[],
  restoreWatches: (a: TranscriptClient, sinceZxid: bigint) => readonly Request[],
): ConformanceCase => ({
  name,
  async run({ a, b }) {
    await a.request(create(`${t}/x`, { data: 'x' }), create(`${t}/x/c`));
    const sinceZxid = a.lastZxid;
    a.drop();
    if (changes.length > 0) await b.request(...changes);
    await a.connect({
      sessionId: a.session,
      password: a.password,
      lastZxidSeen: sinceZxid,
      readOnly: false,
    });
    await a.request(...restoreWatches(a, sinceZxid));
    await b.request<unknown>(exists(`${t}/y`), create(`${t}/y`), setData(t, 'the end'));
  },
});
const allWatches = {
  data: [`${t}/x`, `${t}/x/c`],
  exist: [`${t}/n`, `${t}/x`],
  child: [`${t}/x`, `${t}/x/c`],
};

const cases: readonly ConformanceCase[] = [
  watchCase(
    'data watch fires once on a change',
    [data],
    [setData(`${t}/x`, '1'), setData(`${t}/x`, '2')],
  ),
  watchCase('data watch fires on deletion', [data], [remove(`${t}/x/c`), remove(`${t}/x`)]),
  watchCase('data watch ignores children', [data], [create(`${t}/x/d`), remove(`${t}/x/d`)]),
  watchCase(
    'getData on a missing znode sets no watch',
    [getData(`${t}/n`, true)],
    [create(`${t}/n`)],
  ),
  watchCase('exist watch fires on creation', [absent], [create(`${t}/n`), setData(`${t}/n`, '1')]),
  watchCase(
    'exist watch fires on a change',
    [exist],
    [setData(`${t}/x`, '1'), setData(`${t}/x`, '2')],
  ),
  watchCase('exist watch fires on deletion', [exist], [remove(`${t}/x/c`), remove(`${t}/x`)]),
  watchCase(
    "child watch fires once on a child's creation",
    [child],
    [create(`${t}/x/d`), create(`${t}/x/e`)],
  ),
  watchCase("child watch fires on a child's deletion", [child], [remove(`${t}/x/c`)]),
  watchCase(
    'child watch ignores data changes',
    [child],
    [setData(`${t}/x`, '1'), setData(`${t}/x/c`, '1')],
  ),
  watchCase('child watch ignores grandchildren', [child], [create(`${t}/x/c/d`)]),
  watchCase(
    'child watch fires on the deletion of its znode',
    [child],
    [remove(`${t}/x/c`), remove(`${t}/x`)],
  ),
  watchCase(
    'getChildren on a missing znode sets no watch',
    [getChildren(`${t}/n`, true)],
    [create(`${t}/n`)],
  ),
  watchCase('child watch of getChildren2', [getChildren2(`${t}/x`, true)], [create(`${t}/x/d`)]),
  watchCase(
    'a deletion sends one event for data, exist and child watches',
    [data, child, exist, getChildren(`${t}/x/c`, true), getData(`${t}/x/c`, true)],
    [remove(`${t}/x/c`), remove(`${t}/x`)],
  ),
  watchCase(
    'watches that are set twice fire once',
    [data, data, exist, exist, child, child],
    [setData(`${t}/x`, '1'), create(`${t}/x/d`)],
  ),
  watchCase('setACL fires nothing', [data, child, exist], [setAcl(`${t}/x`, openAcl)]),
  watchCase(
    'a sequential and an ephemeral creation',
    [getChildren(t, true)],
    [create(`${t}/s-`, { flags: createFlags.ephemeralSequential })],
  ),
  watchCase('persistent watch gets every event of its znode', [persistent], changesOfAllKinds),
  watchCase(
    'recursive watch gets the events of all descendants, but no child events',
    [recursive],
    changesOfAllKinds,
  ),
  watchCase(
    'recursive watch on the test root',
    [addWatch(t, watchModes.persistentRecursive)],
    changesOfAllKinds,
  ),
  watchCase(
    'persistent watch on a missing znode',
    [addWatch(`${t}/n`, watchModes.persistent)],
    [create(`${t}/n`), setData(`${t}/n`, '1'), create(`${t}/n/c`)],
  ),
  watchCase(
    'addWatch of an unknown mode',
    [addWatch(`${t}/x`, 2), addWatch(`${t}/x`, -1)],
    [setData(`${t}/x`, '1')],
  ),
  watchCase('addWatch twice', [persistent, persistent], [setData(`${t}/x`, '1')]),
  watchCase('addWatch persistent, then recursive', [persistent, recursive], changesOfAllKinds),
  watchCase('addWatch recursive, then persistent', [recursive, persistent], changesOfAllKinds),
  watchCase(
    'two recursive watches, one inside the other',
    [addWatch(t, watchModes.persistentRecursive), recursive],
    [setData(`${t}/x`, '1'), create(`${t}/x/d`)],
  ),
  {
    name: 'a writer gets its own event before the reply',
    async run({ a }) {
      await a.request(create(`${t}/x`));
      await a.request<unknown>(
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
    async run({ a, b, c }) {
      await a.request(create(`${t}/x`));
      await b.request(data);
      await c.request(data);
      await a.request(setData(`${t}/x`, '1'));
      await b.waitForEvents();
      await c.waitForEvents();
    },
  },
  {
    name: 'closing a session fires the watches on its ephemerals',
    async run({ a, b }) {
      await a.request(create(`${t}/e1`, { flags: createFlags.ephemeral }));
      await b.request<unknown>(getData(`${t}/e1`, true), getChildren(t, true));
      await a.finish();
      await b.waitForEvents(2);
    },
  },
  ...buildRemovalCases(),
  reconnectCase('setWatches after nothing has changed', [], (_a, since) => [
    setWatches(since, { data: allWatches.data, child: allWatches.child, exist: [`${t}/n`] }),
  ]),
  reconnectCase(
    'setWatches after changes fires at once',
    [setData(`${t}/x`, '1'), create(`${t}/n`), create(`${t}/x/d`)],
    (_a, since) => [setWatches(since, allWatches)],
  ),
  reconnectCase(
    'setWatches after deletions fires at once',
    [remove(`${t}/x/c`), remove(`${t}/x`)],
    (_a, since) => [setWatches(since, allWatches)],
  ),
  {
    name: 'setWatches after changes to a znode that is no longer readable',
    async run({ a, b }) {
      await a.request(create(`${t}/x`, { data: 'x' }), create(`${t}/x/c`));
      const since = a.lastZxid;
      await b.request(auth('digest', 'ann:secret'));
      const closed = [{ perms: permissions.all, scheme: 'auth', id: '' }];
      await b.request<unknown>(
        setData(`${t}/x`, '1'),
        create(`${t}/x/d`),
        setAcl(`${t}/x`, closed),
      );
      const paths = [`${t}/x`];
      await a.request(setWatches(since, { data: paths, exist: paths, child: paths }));
      await b.request(setAcl(`${t}/x`, openAcl));
      await b.request<unknown>(setData(`${t}/x`, '2'), create(`${t}/x/e`));
    },
  },
  reconnectCase('setWatches restores the watches that did not fire', [], (_a, since) => [
    setWatches(since, { data: [t], exist: [`${t}/y`], child: [t] }),
  ]),
  reconnectCase('empty setWatches', [], (_a, since) => [setWatches(since, {})]),
  reconnectCase(
    'setWatches2 fires at once like setWatches',
    [setData(`${t}/x`, '1'), create(`${t}/n`), create(`${t}/x/d`)],
    (_a, since) => [setWatches2(since, allWatches)],
  ),
  reconnectCase(
    'setWatches2 restores persistent watches without firing them',
    [setData(t, '1')],
    (_a, since) => [setWatches2(since, { persistent: [t] })],
  ),
  reconnectCase(
    'setWatches2 restores recursive watches without firing them',
    [setData(t, '1')],
    (_a, since) => [setWatches2(since, { recursive: [t] })],
  ),
];

function buildRemovalCases(): readonly ConformanceCase[] {
  const { children, data: dataType, any, persistent: one, persistentRecursive: all } = watcherTypes;
  const forEachWatcherType = (buildRequest: (path: string, type: number) => Request) =>
    [children, dataType, any, one, all, 0, 6].map((type) => buildRequest(`${t}/x`, type));
  const afterwards = [setData(`${t}/x`, '1'), create(`${t}/x/d`)];
  const buildRemovals = (description: string, watches: readonly Request[]) =>
    [children, dataType, any, one, all].map((type) =>
      watchCase(
        `removeWatches of type ${type} from ${description}`,
        [...watches, removeWatches(`${t}/x`, type)],
        afterwards,
      ),
    );
  return [
    watchCase(
      'checkWatches of every type where nothing is watched',
      forEachWatcherType(checkWatches),
      [],
    ),
    watchCase(
      'checkWatches of every type with a data watch',
      [data, ...forEachWatcherType(checkWatches)],
      [],
    ),
    watchCase(
      'checkWatches of every type with a child watch',
      [child, ...forEachWatcherType(checkWatches)],
      [],
    ),
    watchCase(
      'checkWatches of every type with a persistent watch',
      [persistent, ...forEachWatcherType(checkWatches)],
      [],
    ),
    watchCase(
      'checkWatches of every type with a recursive watch',
      [recursive, ...forEachWatcherType(checkWatches)],
      [],
    ),
    watchCase(
      'removeWatches of every type where nothing is watched',
      forEachWatcherType(removeWatches),
      afterwards,
    ),
    ...buildRemovals('data and child watch', [data, child]),
    ...buildRemovals('a persistent watch', [persistent]),
    ...buildRemovals('a recursive watch', [recursive]),
    watchCase(
      'removeWatches of an exist watch',
      [absent, removeWatches(`${t}/n`, dataType)],
      [create(`${t}/n`)],
    ),
  ];
}

export const watchCases: CaseGroup = { group: 'watches', cases };
