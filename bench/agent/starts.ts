/** What one start costs, as a ratio to a plain spawn from a small Node in the same round. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Figure } from '../report.ts';
import type { Way } from './start-cost.ts';

const ROWS: readonly { what: string; way: Way; heapMiB: number; atMost?: number }[] = [
  { what: 'a start with all limits, own account', way: 'own', heapMiB: 0, atMost: 1.3 },
  { what: '… with 1 GB of heap', way: 'own', heapMiB: 1024, atMost: 1.3 },
  { what: '… with other limits each time', way: 'unlike', heapMiB: 0 },
  { what: 'a start with all limits, another account', way: 'other', heapMiB: 0, atMost: 2.3 },
  { what: '… with 1 GB of heap', way: 'other', heapMiB: 1024, atMost: 2.3 },
];

export async function measureStarts(rounds: number, starts: number): Promise<Figure[]> {
  const script = join(import.meta.dirname, 'start-cost.ts');
  const costMs = (way: Way, heapMiB: number) =>
    Number(execFileSync(process.execPath, [script, way, String(heapMiB), String(starts)]));
  const rows = ROWS.filter(({ way }) => way !== 'other' || process.getuid?.() === 0);
  const measured = Array.from({ length: rounds }, () => ({
    plainMs: costMs('plain', 0),
    oursMs: rows.map(({ way, heapMiB }) => costMs(way, heapMiB)),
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
