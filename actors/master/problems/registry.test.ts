import { expect, test } from 'vitest';
import type { Problem } from '#protocol/cluster/problems.ts';
import { PROBLEMS_PER_CODE_MAX, ProblemRegistry } from './registry.ts';

const base: Problem = {
  code: 'SCHEDULE_FAILING',
  severity: 'warning',
  object: 'a',
  message: 'one',
  remedy: 'act',
};

function list(...problems: Partial<Problem>[]): Problem[] {
  const registry = new ProblemRegistry((user) => user === 'oli');
  registry.add(() => problems.map((one) => ({ ...base, ...one })));
  return registry.list();
}

test('findings about one object are one problem, which is as severe as the worst', () => {
  expect(list({ object: 'b' }, {}, {}, { message: 'two', severity: 'degraded' })).toEqual([
    { ...base, severity: 'degraded', message: 'two; one' },
    { ...base, object: 'b' },
  ]);
});

test("an ordinary user's object is only a warning, and an operator's degrades the cluster", () => {
  const failing = (owner: string) => ({ severity: 'degraded', owner, object: owner }) as const;
  expect(list(failing('ada'), failing('oli'))).toMatchObject([
    { owner: 'oli', severity: 'degraded' },
    { owner: 'ada', severity: 'warning' },
  ]);
});

test("one user's flood hides neither another's problem nor another code", () => {
  const flood = Array.from({ length: 500 }, (_, at) => ({ owner: 'eve', object: `eve/${at}` }));
  const problems = list(...flood, { owner: 'ada' }, { code: 'DISK_FILLING' });
  expect(problems).toHaveLength(PROBLEMS_PER_CODE_MAX + 2);
  expect(problems.filter(({ owner }) => owner !== 'eve')).toMatchObject([
    { owner: 'ada' },
    { object: 'more', message: expect.stringContaining('481 more') },
    { code: 'DISK_FILLING' },
  ]);
});
