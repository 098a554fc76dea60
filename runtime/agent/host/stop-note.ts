/** What an agent that has stopped in good order leaves in its data directory, for `mesozoo down`. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { StopReport } from '../../../actors/agent/master/departure.ts';

/** The agent ends its tasks and stops. Mesos takes SIGUSR1, with which Node opens its debugger. */
export const END_TASKS_SIGNAL = 'SIGUSR2';
/** The machine goes down: the agent hands its tasks back, to start again, and stops. */
export const REQUEUE_TASKS_SIGNAL = 'SIGPWR';

const FILE = 'stopped.json';

export interface StopNote extends StopReport {
  /** Wall time. */
  readonly atMs: number;
}

/** Undefined while the agent runs, and after a crash. */
export function readStopNote(data: string): StopNote | undefined {
  try {
    return JSON.parse(readFileSync(join(data, FILE), 'utf8'));
  } catch {
    return undefined;
  }
}

export function writeStopNote(data: string, report: StopReport): void {
  try {
    writeFileSync(join(data, FILE), JSON.stringify({ ...report, atMs: Date.now() }));
  } catch {
    // The disk is full: the stop is taken for a crash, after which tasks are looked for.
  }
}

export function removeStopNote(data: string): void {
  rmSync(join(data, FILE), { force: true });
}
