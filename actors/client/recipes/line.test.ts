import { expect, test } from 'vitest';
import { sequenceName } from '../../coord/znodes/operations/writes.ts';
import { byCounter, counterOf, lineOf } from './line.ts';

const MOST = 2 ** 31 - 1;
/** As Curator protects a name. */
const own = (letter: string, name: string) =>
  `_c_${'8-4-4-4-12'.replace(/\d+/g, (length) => letter.repeat(Number(length)))}-${name}`;

test('a counter is read as the server writes it, also where it begins anew', () => {
  for (const creates of [0, 7, MOST - 1, MOST, MOST + 1, MOST + 2, 2 ** 32 - 1, 2 ** 32])
    expect(counterOf(sequenceName(creates))).toBe(creates | 0);
  for (const none of ['', '1', '00000000001', '-1', '-00000000001', '2147483648', 'a000000001'])
    expect(counterOf(none)).toBeUndefined();
});

test('who came later stands behind, also where the counter begins anew', () => {
  for (const first of [0, 1000, MOST - 1, MOST, MOST + 1, 2 ** 32 - 1])
    for (const later of [1, 2, 1_000_000, 2 ** 30]) {
      const [a, b] = [first | 0, (first + later) | 0];
      expect(Math.sign(byCounter(a, b))).toBe(-1);
      expect(Math.sign(byCounter(b, a))).toBe(1);
    }
  expect(byCounter(-(2 ** 31), 0)).toBe(-byCounter(0, -(2 ** 31)));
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
])('the line of %j is %j', (names, line) => {
  expect(lineOf(names, ['lock-']).map(({ name }) => name)).toEqual(line);
});
