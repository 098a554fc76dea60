/** Each checker accepts a correct history, and reports one that breaks its promise. */
import { describe, expect, test } from 'vitest';
import { encodeEntry } from '#actors/coord/znodes/codec/entry-codec.ts';
import type { Applied } from '#actors/coord/znodes/model/contract.ts';
import { znodeStates } from '#actors/coord/znodes/state-machine.ts';
import { encodeOperation } from '#actors/coord/znodes/testing/codecs.ts';
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import type { Operation, WriteOperation } from '#protocol/znodes/operations.ts';
import { TreeOracle, toStat } from '../../oracles/tree-oracle.ts';
import { type Api, History, type Reply, type Request } from '../../records/znode-history.ts';
import { create, write } from '../../workload/znodes/requests.ts';
import { World } from '../../world/world.ts';
import { LeaseChecker } from './leases.ts';
import { NatsWatchChecker } from './nats-watches.ts';
import { ReadChecker } from './reads.ts';
import { checkWrites } from './writes.ts';
import { ZookeeperWatchChecker } from './zookeeper-watches.ts';

const ID = '0000000000000001';
const OPEN = {
  kind: 'openSession',
  password: new Uint8Array(16),
  timeoutMs: 2000,
  owner: 1 as MemberId,
  clientNumbered: true,
} as const;
const SET: WriteOperation = { kind: 'set', path: '/a', data: new Uint8Array(1), version: -1 };
const EXISTS: Request = { kind: 'exists', path: '/a' };

/** The log opens a session (zxid 1), creates /a (2), and sets it (3). */
function setUp(api: Api = 'nats') {
  const world = new World({ seed: 1 });
  const [tree, leases] = [new TreeOracle(world), new LeaseChecker(world)];
  const state = znodeStates.empty({ members: [] });
  const apply = (body: Operation['body'], number = 0, forged: Partial<Applied> = {}) => {
    const slot = (state.slot + 1) as Slot;
    const operation = { session: ID, incarnation: 1, number, tag: slot, identities: [], body };
    const value = encodeEntry(1000, [encodeOperation(operation as unknown as Operation)]);
    const applied = state.apply(slot, value).map((one) => ({ ...one, ...forged }));
    for (const checker of [tree, leases]) checker.slot({ slot, value, applied, digest: '' });
  };
  for (const [number, body] of [OPEN, create('/a'), SET].entries()) apply(body, number);
  const history = new History({ lastSlot: 3 });
  const session = history.addSession('client', api, []);
  session.id = ID;
  /** Records a request with the correct reply at a zxid, or with the given one. */
  const call = (request: Request, reply: number | Reply) =>
    session.invoke(
      request,
      0,
    )(
      typeof reply === 'number'
        ? { zxid: reply, values: [{ stat: toStat(tree.find('/a', reply)!) }] }
        : reply,
    );
  const found = () => world.violations.found.map(({ checker }) => checker);
  return { world, tree, leases, history, session, apply, call, found };
}

test.each<Partial<Applied>>([{ events: [] }, { result: { kind: 'checked' } }])(
  'the model notices %j',
  (forged) => {
    const { apply, found } = setUp();
    apply(SET, 3, forged);
    expect(found()).toEqual(['tree-model']);
  },
);

test.each([
  [900, []],
  [1100, ['session-lease']],
])('a session that expires after 1000 ms is trusted for %i ms', (forMs, expected) => {
  const { world, leases, apply, found } = setUp();
  leases.trust('client', ID, forMs);
  world.runForMs(1000);
  apply({ kind: 'closeSession', expired: true });
  expect(found()).toEqual(expected);
});

const LOST = { error: 'TIMEOUT', isIndefinite: true };
test.each<[string, (number | Reply)[], boolean]>([
  ['acknowledged', [3], true],
  ['one of two without replies', [LOST, LOST], true],
  ['never sent', [], false],
  ['refused', [{ error: 'UNAVAILABLE' }], false],
  ['acknowledged twice', [3, 3], false],
  ['answered with another result', [{ zxid: 3, values: [] }], false],
])('a write in the log was %s', (_, replies, isCorrect) => {
  const { world, tree, session, call, found } = setUp();
  call(write(create('/a')), 2);
  for (const reply of replies) call(write(SET), reply);
  checkWrites(session, tree, world.violations);
  expect(found()).toEqual(isCorrect ? [] : ['writes-match-log']);
});

test.each<[string, boolean, (number | Reply)[], string[]]>([
  ['stale', false, [{ error: 'UNAVAILABLE' }, 2, 3], []],
  ['stale although linearizable', true, [2], ['linearizable-reads']],
  ['older than the one before', false, [3, 2], ['session-order']],
  ['without an existing znode', false, [{ zxid: 3, values: [{}] }], ['reads-match-tree']],
  ['denied without a reason', false, [{ error: 'NO_AUTH' }], ['reads-match-tree']],
])('a read is %s', (_, linearizable, replies, expected) => {
  const { world, tree, history, session, call, found } = setUp();
  history.zxid = 3;
  for (const reply of replies) call({ ...EXISTS, linearizable }, reply);
  new ReadChecker(session, tree, world.violations).check();
  expect(found()).toEqual(expected);
});

describe.each(['nats', 'zookeeper'] as const)('a watch over %s', (api) => {
  test.each([
    [0, ['watch-before-reply']],
    [1, []],
    [2, ['watch-events']],
  ])('fires %i times before the change is read', (times, expected) => {
    const { world, tree, session, call, found } = setUp(api);
    call({ ...EXISTS, watch: true }, 2);
    for (let count = 0; count < times; count++)
      session.observations.push({ type: 'dataChanged', path: '/a', zxid: 3 });
    call(EXISTS, 3);
    if (api === 'nats') new NatsWatchChecker(session, tree, world.violations).check();
    else new ZookeeperWatchChecker(session, tree, world).check();
    expect(found()).toEqual(expected);
  });
});
