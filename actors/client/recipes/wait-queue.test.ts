import { expect, test } from 'vitest';
import { sequenceName } from '../../coord/znodes/operations/writes.ts';
import { compareSequences, parseSequence, parseWaitQueue } from './wait-queue.ts';

const MOST = 2 ** 31 - 1;
/** The prefix of Curator's protected mode. */
const own = (letter: string, name: string) =>
  `_c_${'8-4-4-4-12'.replace(/\d+/g, (length) => letter.repeat(Number(length)))}-${name}`;

test('sequence numbers are parsed as the server writes them, also after wraparound', () => {
  for (const creates of [0, 7, MOST - 1, MOST, MOST + 1, MOST + 2, 2 ** 32 - 1, 2 ** 32])
    expect(parseSequence(sequenceName(creates))).toBe(creates | 0);
  for (const none of ['', '1', '00000000001', '-1', '-00000000001', '2147483648', 'a000000001'])
    expect(parseSequence(none)).toBeUndefined();
});

test('later arrivals sort last, also across wraparound', () => {
  for (const first of [0, 1000, MOST - 1, MOST, MOST + 1, 2 ** 32 - 1])
    for (const later of [1, 2, 1_000_000, 2 ** 30]) {
      const [a, b] = [first | 0, (first + later) | 0];
      expect(Math.sign(compareSequences(a, b))).toBe(-1);
      expect(Math.sign(compareSequences(b, a))).toBe(1);
    }
  expect(compareSequences(-(2 ** 31), 0)).toBe(-compareSequences(0, -(2 ** 31)));
});

test.each([
  [
    [own('a', 'lock-0000000010'), own('b', 'lock-0000000009')],
    [own('b', 'lock-0000000009'), own('a', 'lock-0000000010')],
  ],
  [
    [own('a', 'lock--2147483647'), own('b', 'lock--2147483648'), own('c', 'lock-2147483647')],
    [own('c', 'lock-2147483647'), own('b', 'lock--2147483648'), own('a', 'lock--2147483647')],
  ],
  [
    ['block-0000000000', own('a', 'block-0000000001'), own('b', 'lock-0000000002')],
    [own('b', 'lock-0000000002')],
  ],
  [['lock-0000000001', 'lock-1', 'lease-0000000000', 'other'], ['lock-0000000001']],
])('the wait queue of %j is %j', (names, line) => {
  expect(parseWaitQueue(names, ['lock-']).map(({ name }) => name)).toEqual(line);
});
