/** The places of instances against offer-based frameworks and backfill. See also services/places.slow.test.ts. */
import { expect, test } from 'vitest';
import { fromAmounts } from '#protocol/resources/quantities.ts';
import { DEFAULT_SETTINGS } from '../roles/role.ts';
import { createAgent, createRequest, SmallMaster } from './testing/small-master.ts';

const instance = { placeId: 'db[0]', isTask: true };

function start() {
  const master = new SmallMaster('drf');
  master.addAgent(createAgent('a1'));
  return master;
}

test('what a place keeps is offered to no framework, until the place is given up', () => {
  const master = start();
  const { places } = master.allocator.instances;
  master.enqueue(createRequest('first', { cpus: 3 }, { instance }));
  master.allocate();
  places.onTaskEnded('db[0]', master.allocated.get('first')!);
  master.addOfferConsumer('spark', 'default');
  const listOffered = () =>
    master.allocate(true).map(({ allocation }) => allocation.resources.cpus);
  expect(listOffered()).toEqual([1]);
  expect(master.roles.getOrCreate('default').tasksByUser.get('local')).toBe(1);
  places.delete(places.find('db[0]')!);
  expect(listOffered()).toEqual([3]);
});

test('no task is backfilled into what an instance waits for, however short its limit is', () => {
  const master = start();
  const running = ['a', 'b', 'c', 'd'];
  master.enqueue(...running.map((id) => createRequest(id, {}, { timeLimitMs: 3_600_000 })));
  master.allocate();
  master.enqueue(
    createRequest('large', { cpus: 4 }),
    createRequest('short', {}, { timeLimitMs: 1000 }),
  );
  master.enqueue(createRequest('db', { cpus: 2 }, { instance }));
  master.end('a');
  expect(master.placed()).toEqual([]);
  expect(master.allocator.queries.getQueuePosition(createRequest('large').requestId).count).toBe(1);
  master.end('b');
  expect(master.placed()).toEqual(['db']);
});

test.each([
  [2, [], ['db']],
  [3, ['c'], ['d']],
])(
  "an instance of %i cpus collects what other roles' guarantees leave, if that suffices",
  (cpus, first, second) => {
    const master = start();
    master.roles.set('idle', {
      ...DEFAULT_SETTINGS,
      guarantee: { amounts: fromAmounts({ cpus: 2 }) },
    });
    master.enqueue(...['a', 'b', 'c', 'd'].map((id) => createRequest(id)));
    expect(master.placed()).toEqual(['a', 'b']);
    master.enqueue(createRequest('db', { cpus }, { instance }));
    master.end('a');
    expect(master.placed()).toEqual(first);
    master.end('b');
    expect(master.placed()).toEqual(second);
  },
);
