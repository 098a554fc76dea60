import { existsSync, mkdtempSync, rmSync, statSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { startReadyFile } from './ready-file.ts';

let directory: string;
let path: string;
let isReady: boolean;
let end: () => Promise<void>;
let updates: number;
let failures: unknown[];

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-ready-'));
  path = join(directory, 'ready');
  isReady = false;
  updates = 0;
  failures = [];
  end = await startReadyFile(
    path,
    () => {
      updates += 1;
      return isReady;
    },
    (error) => failures.push(error),
  );
});
afterEach(async () => {
  await end();
  vi.useRealTimers();
  rmSync(directory, { recursive: true, force: true });
});

/** Lets intervals pass until `isDone` holds. */
function beatUntil(isDone: () => boolean) {
  const beat = () => {
    vi.advanceTimersByTime(1000);
    return isDone();
  };
  return vi.waitUntil(beat, { interval: 5, timeout: 10_000 });
}

it('reports a write failure once and keeps running', async () => {
  isReady = true;
  rmSync(directory, { recursive: true });
  await beatUntil(() => updates > 4);
  expect(failures).toHaveLength(1);
});

it('exists while the process is ready, and is removed when it is not', async () => {
  expect(existsSync(path)).toBe(false);
  isReady = true;
  await beatUntil(() => existsSync(path));
  isReady = false;
  await beatUntil(() => !existsSync(path));
});

it('is touched regularly', async () => {
  isReady = true;
  await beatUntil(() => existsSync(path));
  utimesSync(path, 1, 1);
  await beatUntil(() => statSync(path).mtimeMs > 1000);
});

it('does not wait for the disk, and starts no update while one is pending', () => {
  isReady = true;
  updates = 0;
  vi.advanceTimersByTime(5000);
  expect(updates).toBe(1);
});

it('is removed at shutdown, even during an update', async () => {
  isReady = true;
  vi.advanceTimersByTime(1000);
  await end();
  expect(existsSync(path)).toBe(false);
  expect(vi.getTimerCount()).toBe(0);
});
