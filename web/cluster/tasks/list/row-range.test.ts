import { expect, test } from 'vitest';
import { findRange, RANGE_ROWS_MAX } from './row-range.ts';

const all = Array.from({ length: 12_000 }, (_, at) => ({ taskId: String(at) }));
const CLICKED = 6_010;
const loaded = { offset: 6_000, rows: all.slice(6_000, 6_075), rowCount: all.length };
const read = async (offset: number, limit: number) => all.slice(offset, offset + limit);
const reach = RANGE_ROWS_MAX - 1;

test.each([CLICKED, 6_003, 6_074, 5_999, 6_075, CLICKED - reach, CLICKED + reach])(
  'a range begins at the task that is now in row %i',
  async (from) => {
    expect(await findRange(loaded, String(from), CLICKED, read)).toEqual(
      all.slice(Math.min(from, CLICKED), Math.max(from, CLICKED) + 1),
    );
  },
);

test.each(['collapsed', CLICKED - reach - 1, CLICKED + reach + 1])(
  'there is no range from a task that is absent or too far away: %s',
  async (from) => {
    expect(await findRange(loaded, String(from), CLICKED, read)).toBeUndefined();
  },
);
