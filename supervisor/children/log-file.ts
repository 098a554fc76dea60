/** The supervisor's part in its children's logs. Coords, masters and agents rotate their own. */
import { statSync } from 'node:fs';
import { rotateLog } from '#runtime/basics/log-file.ts';
import { readRangeSync } from '#runtime/storage/blocking-files.ts';
import type { DataDirectory } from '../config/data-directory.ts';

/** Enough to hold the last line. */
const TAIL_BYTES = 64 * 1024;
const ROTATION_INTERVAL_MS = 5_000;

/** Rotates the logs that are only redirected output, for the lifetime of the process. */
export function startLogRotation(data: DataDirectory): void {
  setTimeout(async () => {
    for (const name of ['supervisor', 'nats', 'nats-outer']) await rotateLog(data.logPath(name));
    startLogRotation(data);
  }, ROTATION_INTERVAL_MS).unref();
}

/**
 * Returns `CODE: reason` if the last line of the log is the crash record that
 * runtime/process/run.ts writes.
 */
export function readCrashReason(path: string): string | undefined {
  let tail: string;
  try {
    tail = readTail(path);
  } catch (error) {
    return `cannot read its log: ${(error as Error).message}`;
  }
  const line = tail.trimEnd().split('\n').at(-1);
  if (line === undefined || !line.startsWith('{')) return undefined;
  try {
    const { level, code, reason } = JSON.parse(line) as Record<string, unknown>;
    return level === 'fatal' ? `${String(code)}: ${String(reason)}` : undefined;
  } catch {
    // The line is truncated.
    return undefined;
  }
}

function readTail(path: string): string {
  const from = Math.max(0, statSync(path).size - TAIL_BYTES);
  return Buffer.from(readRangeSync(path, from, TAIL_BYTES)).toString();
}
