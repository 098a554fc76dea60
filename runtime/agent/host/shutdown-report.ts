/**
 * The report that an agent writes to its data directory after a clean shutdown, for `mesozoo down`.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ShutdownReport } from '#actors/agent/master/shutdown.ts';
import {
  anyNumber,
  anyText,
  integer,
  list,
  optional,
  parseChecked,
  record,
} from '#protocol/core/checks.ts';
import { succeeds, tryReadText } from '../../basics/try-read.ts';

/** Makes the agent requeue its tasks and stop. So does SIGUSR2. */
export const REQUEUE_TASKS_SIGNAL = 'SIGPWR';
/** Makes an agent that shuts down signal its tasks at once. Any other process ignores it. */
export const HURRY_SIGNAL = 'SIGWINCH';

const FILE = 'stopped.json';
const storedReport = record({
  ended: integer(),
  running: integer(),
  atMs: integer(),
  killed: optional(list(record({ name: anyText, graceSeconds: anyNumber }))),
});

export interface StoredShutdownReport extends ShutdownReport {
  /** Wall-clock time. */
  readonly atMs: number;
}

/** Returns undefined while the agent runs, and after a crash. */
export function readShutdownReport(data: string): StoredShutdownReport | undefined {
  return parseChecked(tryReadText(join(data, FILE)) ?? '', storedReport);
}

export function writeShutdownReport(data: string, report: ShutdownReport): void {
  const stored: StoredShutdownReport = { ...report, atMs: Date.now() };
  // Without a report, the shutdown is treated as a crash, which triggers a search for leftover tasks.
  if (!succeeds(() => writeFileSync(join(data, FILE), JSON.stringify(stored))))
    sendToCleanupParent({ report: stored });
}

/** Only a cleanup agent has a channel to its parent (supervisor/children/cleanup-reports.ts). */
export function sendToCleanupParent(message: object): void {
  // The cleanup goes on if its parent has exited.
  process.send?.(message, () => undefined);
}

export function removeShutdownReport(data: string): void {
  rmSync(join(data, FILE), { force: true });
}
