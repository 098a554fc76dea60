import { expect, it } from 'vitest';
import type { ProcessStat } from './proc.ts';
import { findAncestors, findTopmost } from './signal-targets.ts';

it('finds a process below a chain of 20,000 others, and those above it', () => {
  const chain = Array.from({ length: 20_010 }, (_, parent) => ({ pid: parent + 1, parent }));
  const members = chain as ProcessStat[];
  const found = findTopmost(members, members.slice(0, 1), ({ pid }) => pid > 20_000);
  expect(found).toEqual([{ pid: 20_001, parent: 20_000 }]);
  const ancestors = findAncestors(members, found);
  expect([1, 20_000, 20_001].map((pid) => ancestors.has(pid))).toEqual([true, true, false]);
});
