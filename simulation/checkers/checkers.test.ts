/**
 * Each checker gets a hand-made history with the flaw that it must detect, and the same history
 * without it. `npm run mutants` tests the checkers on whole runs.
 */
import { describe, expect, test } from 'vitest';
import { Trace } from '../core/trace.ts';
import { Violations } from '../core/violations.ts';
import { LogOracle, type TreeChange } from '../oracles/log-oracle.ts';
import { ProcessOracle } from '../oracles/process-oracle.ts';
import type { VirtualProcess } from '../processes/processes.ts';
import { type FinalTree, History, type HistoryEntry } from '../records/znode-history.ts';
import { EpochChecker } from './epoch-fencing.ts';
import { checkAcknowledgedWrites } from './znodes/acknowledged-writes.ts';
import { checkClientOrder } from './znodes/client-order.ts';
import { ReplyOrderChecker } from './znodes/reply-order.ts';
import { checkSequentialOrder } from './znodes/sequential-order.ts';
import { checkWatchOrder } from './znodes/watch-order.ts';

const violations = () => new Violations(new Trace(() => 0), () => 0);
const names = (found: Violations) => found.found.map(({ checker }) => checker);

function history(...entries: Partial<HistoryEntry>[]): History {
  const made = new History();
  for (const entry of entries)
    made.entries.push({
      client: 'c',
      session: 'c.1',
      operation: 'set',
      path: '/w/r0',
      linearizable: false,
      watch: false,
      invokedMs: 0,
      versionBefore: -1,
      sessionVersionBefore: -1,
      outcome: 'ok',
      ...entry,
    });
  return made;
}
const tree = (nodes: Record<string, [data: string, version: number]>): FinalTree => ({
  nodes: new Map(Object.entries(nodes).map(([path, [data, version]]) => [path, { data, version }])),
});

describe('equal-trees and one-value-per-slot', () => {
  const slot = (value: string, digest: string) => ({ slot: 1, value, applied: [], digest });
  test.each([
    ['the same', slot('a', '1'), []],
    ['another tree', slot('a', '2'), ['equal-trees']],
    ['another value', slot('b', '1'), ['one-value-per-slot']],
  ])('%s at the second member', (_, second, expected) => {
    const found = violations();
    const logOracle = new LogOracle(found);
    logOracle.applied('coord1', slot('a', '1'));
    logOracle.applied('coord2', second);
    expect(names(found)).toEqual(expected);
  });
});

describe('reply-order', () => {
  test.each([
    ['in order', [1, 1, 10], [2, 2, 10], []],
    ['a reply that overtook another', [2, 3, 10], [3, 2, 11], ['reply-order', 'reply-order']],
    ['a reply without a request', [1, 1, 10], [undefined, 2, 10], ['reply-order']],
    ['a zxid that goes back', [1, 1, 10], [2, 2, 9], ['reply-order']],
    ['a rejection without a zxid', [1, 1, 10], [2, 2, -1], []],
  ] as const)('%s', (_, first, second, expected) => {
    const found = violations();
    const checker = new ReplyOrderChecker(found);
    for (const [expectedXid, xid, zxid] of [first, second])
      checker.reply('c.1', expectedXid, xid, zxid);
    expect(names(found)).toEqual(expected);
  });

  test('a new session may start at a lower zxid', () => {
    const found = violations();
    const checker = new ReplyOrderChecker(found);
    checker.reply('c.1', 1, 1, 10);
    checker.reply('c.2', 1, 1, 5);
    expect(names(found)).toEqual([]);
  });
});

describe('sequential-order', () => {
  const create = (session: string, createdPath: string) => ({
    ...({ operation: 'create', path: '/w/q', session, createdPath } as const),
  });
  test.each([
    ['rising', create('a', '/w/q/n-1'), create('a', '/w/q/n-2'), []],
    ['falling', create('a', '/w/q/n-2'), create('a', '/w/q/n-1'), ['sequential-order']],
    ['one name twice', create('a', '/w/q/n-1'), create('b', '/w/q/n-1'), ['sequential-order']],
    ['falling between sessions', create('a', '/w/q/n-2'), create('b', '/w/q/n-1'), []],
  ])('%s', (_, first, second, expected) => {
    const found = violations();
    checkSequentialOrder(history(first, second), found);
    expect(names(found)).toEqual(expected);
  });
});

describe('acknowledged-writes-present', () => {
  const created = {
    operation: 'create',
    path: '/w/q',
    createdPath: '/w/q/n-1',
    written: 'x',
  } as const;
  test.each([
    ['a created node is there', history(created), tree({ '/w/q/n-1': ['x', 0] }), 0],
    ['a created node is gone', history(created), tree({}), 1],
    [
      'one create made two nodes',
      history(created),
      tree({ '/w/q/n-1': ['x', 0], '/w/q/n-2': ['x', 0] }),
      1,
    ],
    [
      'two creates were given one name',
      history(created, { ...created, written: 'y' }),
      tree({ '/w/q/n-1': ['y', 0] }),
      // The first create's znode also has the wrong data.
      2,
    ],
    [
      'a deleted node is there',
      history(created, { operation: 'delete', path: '/w/q/n-1' }),
      tree({ '/w/q/n-1': ['x', 0] }),
      1,
    ],
    ['a set is there', history({ written: 'x', version: 3 }), tree({ '/w/r0': ['x', 3] }), 0],
    [
      'a set was overwritten',
      history({ written: 'x', version: 3 }),
      tree({ '/w/r0': ['y', 4] }),
      0,
    ],
    ['a set is lost', history({ written: 'x', version: 3 }), tree({ '/w/r0': ['y', 2] }), 1],
    ['a set has other data', history({ written: 'x', version: 3 }), tree({ '/w/r0': ['y', 3] }), 1],
    [
      'an update was lost between two',
      history({ written: 'x', version: 3 }, { written: 'y', version: 3 }),
      tree({ '/w/r0': ['z', 4] }),
      1,
    ],
    [
      'a rejected write took effect',
      history({ written: 'x', outcome: 'failed' }),
      tree({ '/w/r0': ['x', 4] }),
      1,
    ],
    [
      'a multi was applied partially',
      history(),
      tree({ '/w/pair-a': ['x', 1], '/w/pair-b': ['y', 0] }),
      1,
    ],
  ])('%s', (_, made, final, count) => {
    const found = violations();
    checkAcknowledgedWrites(made, final, found);
    expect(names(found)).toEqual(new Array(count).fill('acknowledged-writes-present'));
  });
});

describe('linearizable-reads and session-order', () => {
  test.each([
    [
      'an up-to-date linearizable read',
      { operation: 'get', linearizable: true, version: 5, versionBefore: 5 },
      [],
    ],
    [
      'a stale linearizable read',
      { operation: 'get', linearizable: true, version: 4, versionBefore: 5 },
      ['linearizable-reads'],
    ],
    ['a local read may be behind others', { operation: 'get', version: 4, versionBefore: 5 }, []],
    [
      'but not behind its own session',
      { operation: 'get', version: 4, sessionVersionBefore: 5 },
      ['session-order'],
    ],
    [
      'a write behind an acknowledged one',
      { version: 5, versionBefore: 5 },
      ['linearizable-reads'],
    ],
    ['a write that skipped one', { version: 7, versionExpected: 6 }, ['session-order']],
  ] as const)('%s', (_, entry, expected) => {
    const found = violations();
    checkClientOrder(history(entry), found);
    expect(names(found)).toEqual(expected);
  });
});

describe('watch-before-reply', () => {
  const armed = { operation: 'get', watch: true, zxid: 10, repliedAt: 1 } as const;
  const reply = { operation: 'get', path: '/w/r1', zxid: 12, repliedAt: 3 } as const;
  const change: TreeChange = { type: 'dataChanged', path: '/w/r0', zxid: 11, slot: 5 };
  const event = (at: number) => ({
    client: 'c',
    session: 'c.1',
    type: 'dataChanged',
    path: '/w/r0',
    zxid: 11,
    at,
  });
  test.each([
    ['the event comes first', [event(2)], []],
    ['the event comes late', [event(4)], ['watch-before-reply']],
    ['the event does not come', [], ['watch-before-reply']],
  ])('%s', (_, events, expected) => {
    const found = violations();
    const made = history(armed, reply);
    made.events.push(...events);
    checkWatchOrder(made, new Map([['/w/r0', [change]]]), found);
    expect(names(found)).toEqual(expected);
  });
});

const total = { cpus: 4, mem: 1000, disk: 0, gpus: 0, ports: [] };
const process = (more: Partial<VirtualProcess> = {}): VirtualProcess => ({
  files: new Map(),
  hostname: 'agent1',
  sandbox: 't.1',
  identity: { pid: 1, startedAt: '1' },
  spec: { sandbox: 't.1', argv: [], env: { SIM_KEY: 'k', SIM_CPUS: '3', SIM_MEM: '10' } },
  startedMs: 1,
  ...more,
});

describe('no-second-live-attempt and no-overcommit on the hosts', () => {
  test.each([
    ['two attempts on two hosts', process({ hostname: 'agent2', sandbox: 't.2' }), []],
    ['one attempt started twice', process({ hostname: 'agent2' }), ['no-second-live-attempt']],
    ['more cpus than there are', process({ sandbox: 't.2' }), ['no-overcommit']],
  ])('%s', (_, second, expected) => {
    const found = violations();
    const logOracle = new ProcessOracle(found, total);
    logOracle.started(process());
    logOracle.started(second);
    expect(names(found)).toEqual(expected);
  });
});

test('epoch-fencing: an attempt that was launched only in an old epoch', () => {
  const found = violations();
  const checker = new EpochChecker(found, {
    cluster: 'mz',
    getRun: () => 1,
    after: (_, run) => run(),
  });
  const text = (value: object) => new TextEncoder().encode(JSON.stringify(value));
  checker.sent('agent1', 'mz.master.to.m2', text({ type: 'epochAccepted', epoch: 20 }));
  checker.delivered(
    'agent1',
    'mz.agent.to.a',
    text({ type: 'launch', epoch: 20, attemptId: 'new.1' }),
  );
  checker.started(process({ sandbox: 'new.1' }));
  expect(names(found)).toEqual([]);
  checker.delivered(
    'agent1',
    'mz.agent.to.a',
    text({ type: 'launch', epoch: 10, attemptId: 't.1' }),
  );
  expect(names(found)).toEqual(['epoch-fencing']);
  checker.started(process());
  expect(names(found)).toHaveLength(2);
});
