import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { formatStrftime } from './strftime.ts';

const FORMAT = `${[...'aAbBcCdDeFgGhHIjklmMpPrRsStTuUVwWxXyYzZ%'].map((letter) => `%${letter}`).join('|')} %-d %_m %^b %0e`;

test('formats like date(1), around the turn of seven years', () => {
  const seconds = Array.from(
    { length: 7 * 12 },
    (_, index) =>
      Date.UTC(2026 + (index % 7), 11, 26 + Math.floor(index / 7), index % 24, 5, 9) / 1000,
  );
  const expected = execFileSync('date', ['-f-', `+${FORMAT}`], {
    input: seconds.map((each) => `@${each}\n`).join(''),
    env: { ...process.env, LC_ALL: 'C' },
    encoding: 'utf8',
  });
  expect(seconds.map((each) => `${formatStrftime(FORMAT, each * 1000)}\n`).join('')).toBe(expected);
});
