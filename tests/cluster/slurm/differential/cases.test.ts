import { expect, it } from 'vitest';
import { DIFFERENCES_PATH, readCases, readEntries } from './cases.ts';

it('has at least 150 cases, and each listed difference has a reason and differs', () => {
  const cases = readCases();
  const recorded = new Map(cases.map(({ name, output }) => [name, output]));
  expect(recorded.size).toBe(cases.length);
  expect(cases.length).toBeGreaterThanOrEqual(150);
  expect(cases.filter(({ output }) => output === '' || output.endsWith('[timed out]'))).toEqual([]);
  for (const { name, text, output } of readEntries(DIFFERENCES_PATH)) {
    expect(text, name).not.toBe('');
    expect(recorded.get(name) ?? output, name).not.toBe(output);
  }
});
