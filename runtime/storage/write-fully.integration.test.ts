import { beforeEach, expect, it, vi } from 'vitest';
import { writeFully } from './write-fully.ts';

const file = vi.hoisted(() => ({ bytes: Buffer.alloc(0), bytesEachCall: 0 }));
vi.mock('node:fs', async () => {
  const { promisify } = await import('node:util');
  const writevSync = (_descriptor: number, pieces: Uint8Array[], at: number) =>
    Buffer.concat(pieces).copy(file.bytes, at, 0, file.bytesEachCall);
  const promised = async (...call: Parameters<typeof writevSync>) => ({
    bytesWritten: writevSync(...call),
  });
  return { writev: Object.assign(() => undefined, { [promisify.custom]: promised }) };
});

beforeEach(() => {
  file.bytes = Buffer.alloc(14, '.');
});

const pieces = ['', 'abc', '', 'd', 'efghij', ''].map((text) => Buffer.from(text));

it.each([1, 2, 3, 4, 9, 100])('writes all where a call takes %d bytes', async (bytesEachCall) => {
  file.bytesEachCall = bytesEachCall;
  await writeFully(3, 2, pieces);
  expect(String(file.bytes)).toBe('..abcdefghij..');
  await writeFully(3, 4, pieces);
  expect(String(file.bytes)).toBe('..ababcdefghij');
});
