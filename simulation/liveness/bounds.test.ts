import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { World } from '../world/world.ts';
import { bounds, healthyLimits, SESSION_TIMEOUT_MS } from './bounds.ts';
import { Deadlines } from './deadlines.ts';

test('the reference states the limits and bounds that are checked', () => {
  const reference = readFileSync(
    new URL('../../docs/operations/sizing.md', import.meta.url),
    'utf8',
  );
  for (const [goal, { seconds, syncs }] of Object.entries(bounds))
    expect(reference).toContain(`| ${goal} | ${seconds} s + ${syncs} syncs |`);
  expect(reference).toContain(`disk takes at most ${healthyLimits.syncMs / 1000} s`);
  expect(reference).toContain(`arrive within ${healthyLimits.messageDelayMs} ms`);
  expect(reference).toContain(`pauses for at most ${healthyLimits.pauseMs} ms`);
  expect(reference).toContain(`session timeout of ${SESSION_TIMEOUT_MS / 1000} s`);
});

test('only a goal that misses its bound is a violation', () => {
  const world = new World({ seed: 1 });
  const deadlines = new Deadlines(world, 100, 'slow disks');
  const goal = 'a write is acknowledged';
  const reach = deadlines.expect(goal, 'writer1');
  deadlines.expect(goal, 'writer2');
  world.runForMs(bounds[goal].seconds * 1000 + bounds[goal].syncs * 100 - 1);
  reach();
  world.runForMs(2);
  expect(world.violations.found).toMatchObject([{ text: expect.stringContaining('writer2') }]);
});
