/** Calls whose failure is expected: a file may be missing or private, and a process may exit at any time. */
import { readFileSync } from 'node:fs';

/** Returns undefined if `read` throws. */
export function tryRead<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Returns undefined if the file cannot be read, for any reason. */
export function tryReadText(path: string, encoding: BufferEncoding = 'utf8'): string | undefined {
  return tryRead(() => readFileSync(path, encoding));
}

/** Returns false if `action` throws. */
export function succeeds(action: () => void): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}
