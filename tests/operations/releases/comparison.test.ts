import { expect, test } from 'vitest';
import { compareListings } from './comparison.ts';

function compare(command: string, old: unknown, now: unknown): string[] {
  const list = (output: unknown) => ({ [`mesozoo ${command} --json`]: JSON.stringify(output) });
  return compareListings(list(old), list(now), false);
}

const ended = { taskId: 'a', endedAtMs: 1_800_000_000_000, request: { env: { A: '1' } } };

test.each([
  ['a lost task', 'ps --all', [ended], []],
  ['a lost variable', 'ps --all', [ended], [{ ...ended, request: { env: {} } }]],
  ['another time', 'ps --all', [ended], [{ ...ended, endedAtMs: ended.endedAtMs + 1 }]],
  ['a new permission', 'grant', [], [{ to: 'ada', right: 'operate' }]],
  ['a lost attribute', 'agent ls', [{ attributes: { rack: 'r1' } }], [{ attributes: {} }]],
  ['a smaller total', 'usage', [{ owner: 'local', tasks: 2 }], [{ owner: 'local', tasks: 1 }]],
])('%s is a difference', (_, command, old, now) => {
  expect(compare(command, old, now)).toHaveLength(1);
});

test.each([
  ['a new task', 'ps --all', [ended], [{ taskId: 'b' }, ended]],
  ['a new field', 'ps --all', [ended], [{ ...ended, added: true }]],
  ['a rounding error', 'usage', [{ cpuSeconds: 0.1 + 0.2 }], [{ cpuSeconds: 0.3 }]],
])('%s is no difference', (_, command, old, now) => {
  expect(compare(command, old, now)).toEqual([]);
});
