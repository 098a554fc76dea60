import { expect, test } from 'vitest';
import { waitUntil } from './wait.ts';

/** Returns a condition that is true from its `count`th check on. */
function trueFrom(count: number): () => boolean {
  let checks = 0;
  return () => ++checks >= count;
}

test('resolves with true when the condition holds', async () => {
  expect(await waitUntil(trueFrom(3), { timeoutMs: 60_000, pollMs: 1 })).toBe(true);
});

test('resolves with false after the timeout', async () => {
  expect(await waitUntil(async () => false, { timeoutMs: 2, pollMs: 1 })).toBe(false);
});

test('does not time out while busy', async () => {
  const options = { timeoutMs: 0, pollMs: 2, isBusy: () => true };
  expect(await waitUntil(trueFrom(5), options)).toBe(true);
});

test('rejects when its signal is aborted', async () => {
  const options = { timeoutMs: 60_000, pollMs: 1, signal: AbortSignal.abort() };
  await expect(waitUntil(() => false, options)).rejects.toThrow('aborted');
});
