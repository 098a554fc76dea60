import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import { expect, test } from 'vitest';
import { scaleRuns } from '../../tests/long-form.ts';
import { findStrings, findUnknownExtension } from './msgpack-strings.ts';

const packr = new Packr({ useRecords: false });
const decodeStrings = (payload: Uint8Array) =>
  Array.from(findStrings(payload), (bytes) => Buffer.from(bytes).toString());

test('strings of any length are found between values of every type', async () => {
  const length = fc.constantFrom(0, 1, 15, 16, 31, 32, 255, 256, 65_535, 65_536);
  const text = length.map((count) => 'x'.repeat(count));
  const other = fc.oneof(
    fc.constantFrom(null, true, undefined, 0xa5, 0xa5a5, -91, -23_131, {}),
    fc.integer(),
    fc.nat(0xffff_ffff),
    fc.double(),
    fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
    fc.date({ noInvalidDate: true }),
    // Each of these bytes would begin a string.
    length.map((count) => Buffer.alloc(count, 0xa5)),
    fc.constantFrom(0xa5, 0x1_00a5).map((count) => new Array(count).fill(0)),
  );
  await fc.assert(
    fc.property(fc.array(fc.tuple(other, text), { maxLength: 6 }), (pairs) => {
      const texts = pairs.map(([, one]) => one);
      expect(decodeStrings(packr.pack({ name: pairs }))).toEqual(['name', ...texts]);
      expect(findUnknownExtension(packr.pack(pairs))).toBeUndefined();
      expect(findUnknownExtension(Buffer.concat([packr.pack(pairs), Buffer.of(0xc7, 0, 9)]))).toBe(
        9,
      );
    }),
    { numRuns: scaleRuns(300) },
  );
});
