import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseQuota } from '../resources/role-quota.ts';
import { parseMebibytes, parseSeconds } from './units.ts';

test.each([
  ['5min', 300],
  ['1h30m', 5400],
  ['1.1h', 3960],
  ['.5 Hours', 1800],
  ['01:30:00', 5400],
  ['2-12:00:00', 216_000],
  ['1m0.5s', 60.5],
  ['250µs', 0.00025],
])('the duration %s is %d s', (text, seconds) => expect(parseSeconds(text)).toBe(seconds));

test.each([
  '',
  'h',
  '1:30',
  '1h30',
  '30m1h',
  '1m30m',
  '5M',
  '1mo',
  '1y',
  '-1s',
  '1e3',
  '1,5h',
  '0:60:00',
  '1 2s',
])('%j is no duration', (text) => expect(parseSeconds(text)).toBeUndefined());

test.each([
  '',
  'g',
  '1ib',
  '1i',
  '1gg',
  '1g512m',
  '-1g',
  '1e3',
  '1,5g',
  '0x10',
  '50%',
  '9'.repeat(400),
])('%j is no size', (text) => expect(parseMebibytes(text)).toBeUndefined());

const gap = fc.constantFrom('', ' ');
const junk = fc.constantFrom(...'x-+,;/%');

test('a duration is the sum of its terms in any spelling, and no stray character is ignored', async () => {
  const units = [
    [604_800, 'w week weeks'],
    [86_400, 'd D day days'],
    [3600, 'h H hr hrs hour hours'],
    [60, 'm min mins minute Minutes'],
    [1, 's sec secs second seconds'],
  ] as const;
  const terms = units.map(([unitSeconds, names]) =>
    fc.tuple(fc.nat(999), gap, fc.constantFrom(...names.split(' ')), gap).map((parts) => ({
      text: parts.join(''),
      seconds: parts[0] * unitSeconds,
    })),
  );
  const durations = fc.tuple(...terms).chain((all) => fc.subarray(all, { minLength: 1 }));
  await fc.assert(
    fc.property(durations, junk, fc.nat(), (some, stray, position) => {
      const text = some.map((one) => one.text).join('');
      expect(parseSeconds(text)).toBe(some.reduce((sum, { seconds }) => sum + seconds, 0));
      const at = position % (text.length + 1);
      expect(parseSeconds(text.slice(0, at) + stray + text.slice(at))).toBeUndefined();
    }),
    { numRuns: 500 },
  );
});

test('a size means the same in any spelling, also in a quota', async () => {
  const units = ['B', 'k K kB Ki KiB', 'm M MB Mi MiB', 'g G gb Gi GiB', 't T TB Ti TiB'].flatMap(
    (names, power) => names.split(' ').map((name) => ({ name, bytes: 1024 ** power })),
  );
  await fc.assert(
    fc.property(
      fc.nat(400),
      gap,
      fc.constantFrom(...units),
      junk,
      (quarters, space, unit, stray) => {
        const text = `${quarters / 4}${space}${unit.name}`;
        const mem = ((quarters / 4) * unit.bytes) / 2 ** 20;
        expect(parseMebibytes(text)).toBe(mem);
        expect(parseQuota(`mem=${text}`)).toEqual(parseQuota({ mem }));
        expect(parseMebibytes(text + stray)).toBeUndefined();
      },
    ),
    { numRuns: 500 },
  );
});
