import { expect, test } from 'vitest';
import { formatDuration, formatMebibytes } from './format.ts';

test.each([
  [-5, '0.0s'],
  [0, '0.0s'],
  [40, '0.04s'],
  [999, '1.0s'],
  [1_234, '1.2s'],
  [59_999, '59s'],
  [65_000, '1m 5s'],
  [3_600_000, '1h'],
  [3_900_000, '1h 5m'],
  [90_000_000, '1d 1h'],
])('formats %i ms as %s', (durationMs, text) => expect(formatDuration(durationMs)).toBe(text));

test.each([
  [32, '32 MiB'],
  [1536, '1.5 GiB'],
  [2 * 1024 * 1024, '2 TiB'],
])('formats %d MiB as %s', (sizeMiB, text) => expect(formatMebibytes(sizeMiB)).toBe(text));
