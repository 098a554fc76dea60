import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { readPagesAhead } from './read-ahead.ts';

/** `numbers` descend. The pages take their sizes from `sizes` in turn. */
function createList(numbers: readonly number[], sizes: readonly number[]) {
  const counts = { requests: 0, inFlight: 0, inFlightMax: 0 };
  const read = async (fromNumber = Number.POSITIVE_INFINITY) => {
    const size = sizes[counts.requests++ % sizes.length]!;
    counts.inFlightMax = Math.max(counts.inFlightMax, ++counts.inFlight);
    await new Promise(setImmediate);
    counts.inFlight -= 1;
    const rest = numbers.filter((number) => number <= fromNumber);
    return { tasks: rest.slice(0, size).map((number) => ({ number })), more: rest.length > size };
  };
  return { counts, read };
}

const countDown = (length: number) => Array.from({ length }, (_, index) => length - index);

test('lists each task once and in order, whatever the gaps and the sizes of the pages', () =>
  fc.assert(
    fc.property(
      fc.subarray(countDown(200)),
      fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1 }),
      async (numbers, sizes) => {
        const { counts, read } = createList(numbers, sizes);
        const pages = await Array.fromAsync(readPagesAhead(read));
        expect(pages.flatMap(({ tasks }) => tasks.map(({ number }) => number))).toEqual(numbers);
        expect(counts.inFlightMax).toBeLessThanOrEqual(2);
        expect(counts.inFlight).toBe(0);
      },
    ),
  ));

test('reads consecutive numbers two pages at a time, and no page twice', async () => {
  const { counts, read } = createList(countDown(100), [10]);
  await Array.fromAsync(readPagesAhead(read));
  expect(counts).toMatchObject({ requests: 10, inFlightMax: 2 });
});

test('a page that was read ahead fails the list only if it is needed', async () => {
  const failBelow = (numbers: number[]) => (fromNumber?: number) =>
    fromNumber !== undefined && fromNumber <= 80
      ? Promise.reject(new Error('no master'))
      : createList(numbers, [10]).read(fromNumber);
  const list = (numbers: number[]) => Array.fromAsync(readPagesAhead(failBelow(numbers)));
  await expect(list(countDown(100))).rejects.toThrow('no master');
  expect(await list(countDown(100).slice(0, 15))).toHaveLength(2);
});
