/**
 * Keeps a `WorkerJournal` in the task's report. Each change is one positional write that leaves
 * valid JSON, and the two fields do not overlap, so the watchdog's thread can write one of them.
 */

import { fstatSync, openSync, writeSync } from 'node:fs';
import { limits } from '#protocol/core/limits.ts';

const PREFIX = '{"started":';
/** The digits of the largest safe integer. Sequences only grow, so each covers its predecessor. */
const SEQUENCE_WIDTH = 16;
const END = ']}';
const EMPTY = `${PREFIX}${'0'.padEnd(SEQUENCE_WIDTH)},"timedOut":[${END}`;

/** Returns its descriptor. Throws a system error, such as EEXIST. */
export function createJournal(path: string): number {
  const descriptor = openSync(path, 'wx');
  writeSync(descriptor, EMPTY, 0);
  return descriptor;
}

export function recordStarted(descriptor: number, sequence: number): void {
  writeSync(descriptor, String(sequence), PREFIX.length);
}

export function recordTimedOut(descriptor: number, sequence: number): void {
  const { size } = fstatSync(descriptor);
  const text = `${size > EMPTY.length ? ',' : ''}${sequence}${END}`;
  // A report that is cut would lose `started` too. The call then fails as one whose worker has died.
  if (size + text.length <= limits.reportBytes) writeSync(descriptor, text, size - END.length);
}
