/** How a role is divided among its users. simulation/play/ compares such cases with YARN. */
import { expect, test } from 'vitest';
import { fromAmounts } from '#protocol/resources/quantities.ts';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import { DEFAULT_SETTINGS } from './role.ts';

const createUserLimit = (factor: number, partMin: number) => ({
  ...DEFAULT_SETTINGS,
  guarantee: { fraction: 0.5 },
  userLimit: { factor, partMin, step: fromAmounts({ cpus: 1, mem: 1024 }) },
});

/** Tasks of one cpu, each user's all at once, in a role that has half of 16 cpus. */
function placed(factor: number, partMin: number, requested: object) {
  const master = new SmallMaster('capacity');
  // Fair share would hide the limits, by dividing the role evenly.
  master.allocator.usePolicy({ ...master.policy('capacity'), ignoresUsers: true });
  master.roles.set('r', createUserLimit(factor, partMin));
  for (const [user, count] of Object.entries(requested))
    for (let index = 0; index < count; index++)
      master.enqueue(createRequest(`${user}${index}`, { mem: 1024 }, { role: 'r', user }));
  master.addAgent(createAgent('n', { cpus: 16, mem: 16 * 1024 }));
  master.placed();
  return { master, allocated: Object.fromEntries(master.roles.find('r')!.tasksByUser) };
}

test.each([
  // A user exactly at the limit gets one more task.
  { factor: 1, partMin: 1, requested: { u: 16 }, allocated: { u: 9 } },
  { factor: 0.5, partMin: 1, requested: { u: 16 }, allocated: { u: 5 } },
  { factor: 0.5, partMin: 1, requested: { u: 16, v: 16 }, allocated: { u: 5, v: 5 } },
  { factor: 100, partMin: 1, requested: { u: 16 }, allocated: { u: 16 } },
  { factor: 100, partMin: 0.5, requested: { u: 16, v: 16 }, allocated: { u: 9, v: 7 } },
  { factor: 100, partMin: 0.5, requested: { u: 16, v: 2 }, allocated: { u: 14, v: 2 } },
])('factor $factor, at least $partMin: of $requested run $allocated', ({ allocated, ...given }) => {
  expect(placed(given.factor, given.partMin, given.requested).allocated).toEqual(allocated);
});

test('a user above the limit continues when their own tasks end', () => {
  const { master } = placed(0.5, 1, { u: 16 });
  master.end('u0');
  expect(master.placed()).toHaveLength(1);
});

test('and when the limit is removed', () => {
  const { master } = placed(0.5, 1, { u: 16 });
  master.roles.set('r', DEFAULT_SETTINGS);
  master.allocator.settingsChanged();
  expect(master.placed()).toHaveLength(11);
});
