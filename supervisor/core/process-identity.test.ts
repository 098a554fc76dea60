import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { isAlive, type ProcessIdentity, readStartTime } from './process-identity.ts';

test('a process is alive only under its own start time', () => {
  const { pid } = process;
  expect(isAlive({ pid, startedAt: readStartTime(pid)! })).toBe(true);
  expect(isAlive({ pid, startedAt: 'earlier' })).toBe(false);
});

test('a record without a start time does not match a process that has exited', () => {
  expect(isAlive({ pid: spawnSync('true').pid } as ProcessIdentity)).toBe(false);
});
