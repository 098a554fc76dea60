/** The bench writes the master's records itself, so it has to be run to stay true: here with a small cluster. */
import { expect, test } from 'vitest';
import { measureNewLeader } from './measure.ts';

test('a new leader takes over what the bench has put into the tree, and runs a task', async () => {
  expect((await measureNewLeader(20, 3, 'waiting')).wallMs).toBeGreaterThan(0);
});
