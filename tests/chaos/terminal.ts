/** A progress line below the scrolling output, shown only on a terminal. */
const isTerminal = process.stdout.isTTY === true;
const startedMs = performance.now();

/** Erases the progress line. Print it before any other line. */
export const clearLine = isTerminal ? '\r\x1b[2K' : '';

export function showProgress(text: string): void {
  if (isTerminal) process.stdout.write(`${clearLine}${formatElapsed()} ${text}`);
}

/** Formats the time since the start, such as `3:07`. */
export function formatElapsed(): string {
  const seconds = Math.floor((performance.now() - startedMs) / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`.padStart(6);
}
