import { expect, it } from 'vitest';
import { scenarios } from './cases.ts';
import { planCases } from './plan.ts';

it.each([
  ['chain', ['run/command/job as a chain']],
  ['cron ls', ['cron.add', 'objects/command/cron ls']],
  ['sprio', ['submit of a held job', 'change --all', 'release --all', 'queue/slurm/sprio']],
  ['no such case', []],
])('plans what "%s" needs, and measures only what it selects', (pattern, expected) => {
  const steps = planCases(scenarios, new RegExp(pattern)).flatMap((plan) => plan.steps);
  expect(steps.map(({ title, step }) => title ?? step.name)).toEqual(expected);
});
