/**
 * Measures the cost of one start relative to a plain spawn from a small Node process in the same
 * round.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Figure } from '../report.ts';
import type { StartMode } from './start-cost.ts';

const ROWS: readonly { what: string; mode: StartMode; heapMiB: number; atMost?: number }[] = [
  { what: 'start with all limits, same user', mode: 'own', heapMiB: 0, atMost: 1.3 },
  { what: '… with 1 GB of heap', mode: 'own', heapMiB: 1024, atMost: 1.3 },
  { what: '… with different limits each time', mode: 'varied', heapMiB: 0 },
  { what: 'start with all limits, different user', mode: 'other', heapMiB: 0, atMost: 2.3 },
  { what: '… with 1 GB of heap', mode: 'other', heapMiB: 1024, atMost: 2.3 },
];

export async function measureStarts(rounds: number, starts: number): Promise<Figure[]> {
  const script = join(import.meta.dirname, 'start-cost.ts');
  const costMs = (mode: StartMode, heapMiB: number) =>
    Number(execFileSync(process.execPath, [script, mode, String(heapMiB), String(starts)]));
  const rows = ROWS.filter(({ mode }) => mode !== 'other' || process.getuid?.() === 0);
  const measured = Array.from({ length: rounds }, () => ({
    plainMs: costMs('plain', 0),
    oursMs: rows.map(({ mode, heapMiB }) => costMs(mode, heapMiB)),
  }));
  return [
    {
      what: "cpu time of spawn('/bin/true')",
      unit: 'ms',
      values: measured.map(({ plainMs }) => plainMs),
    },
    ...rows.map(({ what, atMost }, at) => ({
      what,
      unit: '×',
      ...(atMost !== undefined && { goal: { atMost } }),
      values: measured.map(({ plainMs, oursMs }) => oursMs[at]! / plainMs),
    })),
  ];
}
