import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test, vi } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { groupIntoBatches, readBatch, readChunks } from './chunks.ts';

const KIB = 1024;
const content = randomBytes(6000 * KIB);

/** `getLengthMax` is the most that the agent sends in its reply with this number. */
function serve(getLengthMax = (_: number) => Number.POSITIVE_INFINITY) {
  const lengths: number[] = [];
  const read = async (offset: number, length: number) => {
    const sent = Math.min(length, getLengthMax(lengths.push(length)));
    const data = content.subarray(offset, offset + sent);
    return { data, crc32: 0, size: content.length, modifiedAtMs: 0 };
  };
  return { read, lengths };
}

test.each([
  ['all that is asked', () => Number.POSITIVE_INFINITY],
  ['160 KiB', () => 160 * KIB],
  ['less and less', (number: number) => Math.max(9_999, 600 * KIB - number * 50_001)],
])('a range arrives once and in order from an agent that sends %s', async (_, getLengthMax) => {
  for (const [from, to] of [
    [0, content.length],
    [7, 8],
    [5, 5],
    [1001, 3_000_003],
  ] as const) {
    const chunks = await Array.fromAsync(readChunks(serve(getLengthMax).read, from, to));
    expect(Buffer.concat(chunks).equals(content.subarray(from, to))).toBe(true);
  }
});

test('a reader that stops causes no further requests', async () => {
  const { read, lengths } = serve();
  await readChunks(read, 0, content.length).next();
  await new Promise(setImmediate);
  expect(lengths).toHaveLength(4);
});

test.each([
  [0, limits.rawChunkBytes],
  [2_000, 16 * KIB],
])('with replies after %i ms, the requests settle at %i bytes', async (replyMs, length) => {
  let nowMs = 0;
  const now = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += replyMs));
  onTestFinished(() => now.mockRestore());
  const { read, lengths } = serve();
  await Array.fromAsync(readChunks(read, 0, content.length));
  expect(lengths.at(-2)).toBe(length);
});

test('a file that ends early is an error', async () => {
  const chunks = readChunks(serve().read, 0, content.length + 1);
  await expect(Array.fromAsync(chunks)).rejects.toThrow('truncated');
});

test('a batch fits a request and a reply, and a large file is alone', () => {
  const files = Array.from({ length: 5000 }, (_, at) => ({
    path: 'é'.repeat(at < 100 ? 2000 : 1),
    bytes: at % 1000 === 500 ? 10_000 * KIB : at < 3000 ? 0 : at,
  }));
  const batches = groupIntoBatches(files);
  expect(batches.flat()).toEqual(files);
  for (const batch of batches.filter(({ length }) => length > 1)) {
    expect(batch.length).toBeLessThanOrEqual(limits.listPage);
    expect(batch.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(limits.rawChunkBytes);
    const paths = JSON.stringify(batch.map(({ path }) => path));
    expect(Buffer.byteLength(paths)).toBeLessThanOrEqual(limits.taskRequestBytes / 2);
  }
  expect(batches.length).toBeLessThan(100);
});

test('the files that a batch lacks are left to single reads, and a refusal is an error', async () => {
  const batch = ['a', 'b', 'c'].map((path) => ({ path, bytes: 2 }));
  const files = [{ bytes: 1, modifiedAtMs: 5 }, null, { bytes: 2, modifiedAtMs: 6 }];
  const read = await readBatch(batch, async () => ({ data: Buffer.from('xyz'), crc32: 0, files }));
  expect(read.map((file) => file?.data.toString())).toEqual(['x', undefined, 'yz']);
  const refusal = new MesozooError('BAD_REQUEST');
  await expect(readBatch(batch, () => Promise.reject(refusal))).rejects.toBe(refusal);
});
