import { expect, it } from 'vitest';
import type { Zxid } from '#protocol/core/ids.ts';
import { DigestLog } from './digest-log.ts';

/** Builds a log from slots with the given number of operations each. */
function logOf(slots: number, operations: number): DigestLog {
  const log = new DigestLog();
  for (let slot = 0; slot < slots; slot += 1)
    log.record(
      (slot * operations) as Zxid,
      ((slot + 1) * operations) as Zxid,
      () => `${(slot + 1) * operations}`,
    );
  return log;
}

it('every 128th zxid is kept once, the newest 1024 of them', () => {
  const { entries } = logOf(128 * 1025, 1);
  expect(entries).toHaveLength(1024);
  expect(entries[0]?.zxid).toBe(256n);
  expect(entries.at(-1)?.zxid).toBe(128n * 1025n);
});

it('with large slots, about every 128th slot is kept, under its last zxid', () => {
  expect(logOf(200, 100).entries.map(({ zxid }) => zxid)).toEqual([8200n, 16_400n]);
  expect(logOf(256, 2).entries.map(({ zxid }) => zxid)).toEqual([256n, 512n]);
  expect(logOf(3, 0).entries).toEqual([]);
});
