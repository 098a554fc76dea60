import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { PrintingTurn } from './printing-turn.ts';

test('output that was read ahead waits for the previous element, and then for the reader', async () => {
  const [previous, reader] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const turn = new PrintingTurn(previous.promise, () => reader.promise);
  const printed: string[] = [];
  turn.print(() => printed.push('small'), 5);
  expect(turn.waitForReader()).toBeUndefined();
  const begun = turn.begin();
  previous.resolve();
  await nextTurn();
  expect(printed).toEqual([]);
  reader.resolve();
  await begun;
  expect(printed).toEqual(['small']);
});
