import { expect, test } from 'vitest';
import { computeTaskNice, readPriorityLevels } from './cpu-priority.ts';

test.each([
  { agent: -10, levels: 10, task: 0 },
  { agent: -20, levels: 10, task: 0 },
  { agent: 0, levels: 10, task: 10 },
  { agent: 15, levels: 10, task: 19 },
  { agent: 0, levels: 0, task: 0 },
  { agent: -5, levels: 0, task: 0 },
])('with $levels levels, a task of an agent at nice $agent gets $task', (row) => {
  expect(computeTaskNice(row.agent, row.levels)).toBe(row.task);
});

test.each(['-1', '20', '1.5', 'high'])('MESOZOO_CPU_PRIORITY=%s is refused', (text) => {
  expect(() => readPriorityLevels(text)).toThrow(/MESOZOO_CPU_PRIORITY: expected .* 0 to 19/);
});
