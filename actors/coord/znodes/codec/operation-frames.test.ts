import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { decodeEntry } from '../testing/codecs.ts';
import { encodeFramedEntry } from './entry-codec.ts';
import {
  countFrames,
  encodeFrames,
  type OperationFrames,
  splitFrames,
} from './operation-frames.ts';

const operations = fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 20 });

function operationsOf(frames: OperationFrames): number[][] {
  return decodeEntry(encodeFramedEntry(0, [frames])).operations.map((bytes) => [...bytes]);
}

it('operations enter an entry unchanged, whether in one piece or two', async () => {
  await fc.assert(
    fc.property(operations, fc.nat(25), fc.nat(3000), (given, countMax, bytesMax) => {
      const frames = encodeFrames(given);
      expect(countFrames(frames.bytes)).toBe(given.length);
      const [first, rest] = splitFrames(frames, countMax, bytesMax);
      expect([...operationsOf(first), ...operationsOf(rest)]).toEqual(given.map((one) => [...one]));
      expect(first.count).toBeLessThanOrEqual(countMax);
      if (first.count > 1) expect(first.bytes.length).toBeLessThanOrEqual(bytesMax);
      if (countMax > 0 && given.length > 0) expect(first.count).toBeGreaterThan(0);
    }),
  );
});

it('a truncated frame is rejected', () => {
  const { bytes } = encodeFrames([Uint8Array.of(1, 2, 3)]);
  expect(() => countFrames(bytes.subarray(0, 3))).toThrow('malformed data');
});
