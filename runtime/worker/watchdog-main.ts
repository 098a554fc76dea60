/** The thread that kills a worker whose event loop an overdue call blocks (watchdog.ts). */

import { writeSync } from 'node:fs';
import { workerData } from 'node:worker_threads';
import { recordTimedOut } from './journal.ts';
import { CHECK_INTERVAL_MS, readSharedClockMs, slots, type WatchdogData } from './watchdog.ts';

/**
 * A call may be overdue only because another has kept the loop for long. It is blamed when it has
 * been seen executing in this many checks, with no heartbeat in between.
 */
const SIGHTINGS_MIN = 3;

const { shared, journal, graceMs } = workerData as WatchdogData;
let suspect = { heartbeat: -1, sequence: 0, sightings: 0, blamedAtMs: 0 };

function check(): void {
  const nowMs = readSharedClockMs();
  const [heartbeat, sequence] = [shared[slots.heartbeat]!, shared[slots.sequence]!];
  if (nowMs < shared[slots.dueMs]!) return;
  if (suspect.heartbeat !== heartbeat || suspect.sequence !== sequence)
    suspect = { heartbeat, sequence, sightings: 0, blamedAtMs: 0 };
  if (++suspect.sightings < SIGHTINGS_MIN) return;
  if (suspect.sightings === SIGHTINGS_MIN) {
    suspect.blamedAtMs = nowMs;
    recordTimedOut(journal, sequence);
  }
  // The other calls can still end if this one lets go of the loop.
  if (shared[slots.running]! > 1 && nowMs < suspect.blamedAtMs + graceMs) return;
  try {
    // This thread's `process.stderr` would wait for the main thread.
    writeSync(
      2,
      `mesozoo: call ${shared[slots.number]} has blocked the event loop beyond its time limit, so this worker is replaced\n`,
    );
  } finally {
    process.kill(process.pid, 'SIGKILL');
  }
}

setInterval(check, CHECK_INTERVAL_MS);
