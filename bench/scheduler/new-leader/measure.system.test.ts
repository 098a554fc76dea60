/**
 * The benchmark writes the master's records directly, so this small run checks that they still
 * match the master's format.
 */
import { expect, test } from 'vitest';
import { measureNewLeader } from './measure.ts';

test('a new leader recovers the records that the benchmark wrote, and runs a task', async () => {
  expect((await measureNewLeader(20, 3, 'waiting')).wallMs).toBeGreaterThan(0);
});
