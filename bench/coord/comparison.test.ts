import { expect, test } from 'vitest';
import { Comparisons, tableOf } from './comparison.ts';

test.each([
  ['ZooKeeper', ['set', '100 /s', '200 /s', '2.00×', 'at least 8×: MISSED']],
  ['other', ['set', '100 /s', '200 /s', '2.00×', '']],
  [undefined, ['set', '200 /s', '']],
])('ratio goals are evaluated only against ZooKeeper: %s', (other, row) => {
  const comparisons = new Comparisons();
  const figure = { what: 'set', unit: '/s', goal: { ratioAtLeast: 8 } };
  comparisons.add('ours', figure, 200);
  if (other !== undefined) comparisons.add(other, figure, 100);
  expect(tableOf(comparisons.all, 'ours')[1]).toEqual(row);
});

test('has a ratio for each other ensemble', () => {
  const comparisons = new Comparisons();
  const figure = { what: 'set', unit: '', goal: { ratioAtLeast: 8 } };
  for (const [name, value] of Object.entries({ old: 400, ZooKeeper: 100, ours: 800 }))
    comparisons.add(name, figure, value);
  expect(tableOf(comparisons.all, 'ours')).toEqual([
    ['what', 'old', 'ZooKeeper', 'ours', '÷ old', '÷ ZooKeeper', 'goal'],
    ['set', '400', '100', '800', '2.00×', '8.00×', 'at least 8×: reached'],
  ]);
});

test('compares the ensembles within each round', () => {
  const comparisons = new Comparisons();
  for (const [name, values] of Object.entries({ old: [100, 200, 400], ours: [300, 600, 400] }))
    for (const value of values) comparisons.add(name, { what: 'set', unit: '' }, value);
  expect(tableOf(comparisons.all, 'ours')[1]?.[3]).toBe('3.00×');
});

test.each([{ rounds: [300, 100, 200] }, { rounds: [300, 100] }])(
  'reports the median and the range of the rounds $rounds',
  ({ rounds }) => {
    const comparisons = new Comparisons();
    for (const value of rounds) comparisons.add('ours', { what: 'set', unit: '/s' }, value);
    expect(tableOf(comparisons.all, 'ours')[1]?.[1]).toBe('200 /s (100 to 300)');
  },
);
