/**
 * The log file of a child process: opening it with rotation, and reading the cause of a crash from
 * it.
 */
import { closeSync, fstatSync, openSync, readSync, renameSync, statSync } from 'node:fs';

const LOG_BYTES_MAX = 16 * 1024 * 1024;
/** Enough to hold the last line. */
const TAIL_BYTES = 64 * 1024;

/**
 * Opens the log for appending and returns its descriptor. A large log is first renamed to
 * `<path>.1`.
 */
export function openLog(path: string): number {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size > LOG_BYTES_MAX) renameSync(path, `${path}.1`);
  return openSync(path, 'a', 0o600);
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
    const { message, code, reason } = JSON.parse(line) as Record<string, unknown>;
    return message === 'crashed' ? `${String(code)}: ${String(reason)}` : undefined;
  } catch {
    // The line is truncated.
    return undefined;
  }
}

function readTail(path: string): string {
  const descriptor = openSync(path, 'r');
  try {
    const bytes = Buffer.alloc(TAIL_BYTES);
    const from = Math.max(0, fstatSync(descriptor).size - bytes.length);
    return bytes.toString('utf8', 0, readSync(descriptor, bytes, 0, bytes.length, from));
  } finally {
    closeSync(descriptor);
  }
}
