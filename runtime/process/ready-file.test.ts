import { existsSync, mkdtempSync, rmSync, statSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { startReadyFile } from './ready-file.ts';

let directory: string;
let path: string;
let isReady: boolean;
let end: () => void;
let failures: unknown[];

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-ready-'));
  path = join(directory, 'ready');
  isReady = false;
  failures = [];
  end = startReadyFile(
    path,
    () => isReady,
    (error) => failures.push(error),
  );
});
afterEach(() => {
  end();
  vi.useRealTimers();
  rmSync(directory, { recursive: true, force: true });
});

it('reports a write failure once and keeps running', () => {
  isReady = true;
  rmSync(directory, { recursive: true });
  vi.advanceTimersByTime(3000);
  expect(failures).toHaveLength(1);
});

it('exists while the process is ready, and is removed when it is not', () => {
  expect(existsSync(path)).toBe(false);
  isReady = true;
  vi.advanceTimersByTime(1000);
  expect(existsSync(path)).toBe(true);
  isReady = false;
  vi.advanceTimersByTime(1000);
  expect(existsSync(path)).toBe(false);
});

it('is touched regularly', () => {
  isReady = true;
  vi.advanceTimersByTime(1000);
  utimesSync(path, 1, 1);
  vi.advanceTimersByTime(1000);
  expect(Date.now() - statSync(path).mtimeMs).toBeLessThan(5000);
});

it('is removed at shutdown', () => {
  isReady = true;
  vi.advanceTimersByTime(1000);
  end();
  vi.advanceTimersByTime(5000);
  expect(existsSync(path)).toBe(false);
});
