import { expect, test } from 'vitest';
import { hasGrant } from './caller.ts';
import {
  type Allowance,
  countEntries,
  OwnerCounts,
  SharedLimit,
  toHolder,
} from './shared-limit.ts';

const limit = new SharedLimit({
  what: 'schedules',
  limit: 100,
  code: 'TOO_MANY_SCHEDULES',
  remedy: 'remove one first',
});

function count(amounts: Record<string, number>): OwnerCounts {
  const counts = new OwnerCounts();
  for (const [owner, amount] of Object.entries(amounts)) counts.add(owner, amount);
  return counts;
}

test.each<[Record<string, number>, Allowance, number, boolean]>([
  [{ ada: 49 }, 'share', 1, true],
  [{ ada: 50 }, 'share', 1, false],
  [{}, 'share', 51, false],
  [{ ada: 49, eve: 40 }, 'share', 1, true],
  [{ eve: 90 }, 'share', 1, false],
  [{ ada: 89 }, 'unreserved', 1, true],
  [{ ada: 90 }, 'unreserved', 1, false],
  [{ ada: 99 }, 'all', 1, true],
  [{ eve: 100 }, 'all', 1, false],
  [{ ada: 120 }, 'share', 0, true],
  [{ ada: 120 }, 'share', -1, true],
])(
  'in a table with %o, ada with the allowance %s may add %i: %s',
  (amounts, allowance, amount, may) => {
    const entries = Object.entries(amounts).flatMap(([owner, length]) =>
      Array.from({ length }, () => ({ owner })),
    );
    const holder = { name: 'ada', allowance };
    for (const usage of [count(amounts), countEntries(new Set(entries), ({ owner }) => owner)]) {
      expect(limit.hasRoom(usage, holder, amount)).toBe(may);
      expect(limit.findRefusal(usage, holder, amount)?.code).toBe(
        may ? undefined : 'TOO_MANY_SCHEDULES',
      );
    }
  },
);

test('a refusal names the largest holder and the remedy', () => {
  const refuse = (amounts: Record<string, number>) => () =>
    limit.require(count(amounts), { name: 'ada', allowance: 'share' });
  expect(refuse({ eve: 3, ada: 50 })).toThrow(
    'ada would have 51 schedules, but one user\'s share is 50 of 100 (the largest holder is ada, with 50): remove one first, or ask an operator for "mesozoo grant ada exceed-share"',
  );
  expect(refuse({ ada: 1, eve: 89 })).toThrow(
    '90 of at most 100 schedules are in use, and the last 10 are reserved for operators (the largest holder is eve, with 89): remove one first',
  );
});

test.each<[Record<string, number>, Allowance, RegExp | undefined]>([
  [{ ada: 39, eve: 39 }, 'share', undefined],
  [{ ada: 40 }, 'share', /ada has used 40 of a share of 50/],
  [{ ada: 79 }, 'unreserved', undefined],
  [{ ada: 38, bob: 3, eve: 39 }, 'share', /^80 of at most 100 .*largest holder is eve/],
])('the warning for %o with the allowance %s is %s', (amounts, allowance, warning) => {
  const problems = limit.listProblems('schedules', count(amounts), (name) => ({ name, allowance }));
  expect(Array.from(problems, ({ message }) => message)).toEqual(
    warning ? [expect.stringMatching(warning)] : [],
  );
});

test('an owner whose entries have gone is forgotten', () => {
  const counts = count({ ada: 2, eve: 1 });
  counts.add('ada', -2);
  expect([counts.total, [...counts.holdings()]]).toEqual([1, [['eve', 1]]]);
});

test.each([
  ['submit', 'share'],
  ['exceed-share', 'unreserved'],
  ['operate', 'all'],
] as const)('the permission %s gives the allowance %s', (right, allowance) => {
  const holder = toHolder({ name: 'ada', may: (one) => hasGrant([{ to: 'ada', right }], one) });
  expect(holder).toEqual({ name: 'ada', allowance });
});
