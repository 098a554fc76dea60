/**
 * A heartbeat file for cheap health checks. A ready process touches it every second, and one that
 * is not ready removes it. If the process hangs, is paused or dies, the file goes stale.
 */
import { rm, writeFile } from 'node:fs/promises';

const INTERVAL_MS = 1000;
const STARTED_POLL_MS = 50;

/** Creates a file as soon as the process is ready. A failure is left to the reader's timeout. */
export function createWhenReady(path: string, isReady: () => boolean): void {
  if (isReady()) void writeFile(path, '').catch(() => undefined);
  else setTimeout(createWhenReady, STARTED_POLL_MS, path, isReady);
}

/**
 * Starts the heartbeat, and resolves with a function that stops it and removes the file. Rejects if
 * the first update fails. Later failures do not stop the process: the file goes stale, and `onError`
 * is called once per series of failures.
 */
export async function startReadyFile(
  path: string,
  isReady: () => boolean,
  onError: (error: unknown) => void,
): Promise<() => Promise<void>> {
  let hasReported = false;
  /** One update runs at a time, so that a frozen volume occupies only one thread of libuv's pool. */
  let pending: Promise<void> | undefined;
  const update = () => (isReady() ? writeFile(path, '') : rm(path, { force: true }));
  await update();
  const tryUpdate = async () => {
    try {
      await update();
      hasReported = false;
    } catch (error) {
      if (!hasReported) onError(error);
      hasReported = true;
    }
    pending = undefined;
  };
  const timer = setInterval(() => {
    pending ??= tryUpdate();
  }, INTERVAL_MS);
  return async () => {
    clearInterval(timer);
    isReady = () => false;
    await pending;
    await tryUpdate();
  };
}
