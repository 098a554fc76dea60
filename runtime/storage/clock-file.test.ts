/** A start without an intact `clock.json`, in a directory that was last written a year ago. */
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Logger } from '#actors/ports/actor.ts';
import { openTrustedClock } from './clock-file.ts';

const YEAR_MS = 365 * 86_400_000;

test.each([
  ['the history of release 1.3', ['history.sqlite', '.'], 1],
  ['a damaged file', ['clock.json', '.'], 1],
  ['an idle history that was closed just now', ['history.sqlite'], 0],
  ['a master that never had a history', ['session.json', '.'], 0],
])('the trusted time with %s', async (_, oldNames, yearsBehind) => {
  const directory = mkdtempSync(join(tmpdir(), 'clock-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, oldNames[0]!), '');
  const then = new Date(Date.now() - YEAR_MS);
  for (const name of oldNames) utimesSync(join(directory, name), then, then);
  const { clock, close } = openTrustedClock(directory, console as unknown as Logger);
  await close();
  expect((Date.now() - clock.nowMs()) / YEAR_MS).toBeCloseTo(yearsBehind);
  expect(clock.suspectStepMs() !== undefined).toBe(yearsBehind > 0);
});
