import { expect, it } from 'vitest';
import { FakeClock } from '#actors/testing/fake-clock.ts';
import { InitialSnapshotSender } from './initial-snapshots.ts';
import { doorMachine } from './testing/world.ts';

it('skips a bounded number of unleased actors per page', () => {
  const clock = new FakeClock();
  const snapshot = doorMachine.resolveState({ value: 'closed', context: { opened: 0 } });
  let listed = 0;
  const told: string[] = [];
  const beginnings = new InitialSnapshotSender({
    clock,
    *list() {
      for (; listed < 100_000; listed += 1)
        yield {
          kind: 'task',
          id: String(listed),
          machine: doorMachine,
          snapshot: () => snapshot,
          sinceMs: () => 0,
        };
    },
    // Only the last actor is still covered by a lease.
    getDetail: ({ id }) => (id === '99999' ? 'list' : undefined),
    send: ({ id }) => told.push(id),
    isOutboxEmpty: () => true,
    onError: (error) => {
      throw error;
    },
  });
  beginnings.start({});
  let most = 0;
  for (let page = 0; page < 200; page += 1) {
    const before = listed;
    clock.advance(10);
    most = Math.max(most, listed - before);
  }
  expect(most).toBeLessThan(5_000);
  expect(told).toEqual(['99999']);
});
