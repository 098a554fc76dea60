/** Formats the summary of a run. */
import type { RunRecord } from '../checker/run-record.ts';

const VIOLATIONS_SHOWN = 10;

export function formatSummary(record: RunRecord): readonly string[] {
  const { violations } = record;
  return [
    ...[...record.allCounts]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([what, count]) => `${String(count).padStart(9)}  ${what}`),
    ...violations.slice(0, VIOLATIONS_SHOWN).map((violation) => `VIOLATION ${violation}`),
    violations.length === 0 ? 'no violations' : `${violations.length} violations`,
  ];
}
