/** Summarizes a run: lines for the terminal, and rows for the report's table. */
import { median } from '#bench/load/histogram.ts';
import type { SkippedFault } from '../faults/table.ts';
import type { RoundResult } from '../runner/round.ts';
import type { RunResult } from '../runner/run.ts';

export interface FaultRow {
  readonly fault: string;
  readonly rounds: number;
  readonly writeMedianMs: number;
  readonly writeMaxMs: number;
  readonly startMedianMs: number;
  readonly startMaxMs: number;
  readonly violations: number;
}

export function summarizeByFault(rounds: readonly RoundResult[]): FaultRow[] {
  return [...Map.groupBy(rounds, ({ fault }) => fault)].map(([fault, faultRounds]) => {
    const writes = faultRounds.map(({ withoutWriteMs }) => withoutWriteMs);
    const starts = faultRounds.map(({ withoutStartMs }) => withoutStartMs);
    return {
      fault,
      rounds: faultRounds.length,
      writeMedianMs: median(writes),
      writeMaxMs: Math.max(...writes),
      startMedianMs: median(starts),
      startMaxMs: Math.max(...starts),
      violations: faultRounds.reduce((sum, { violations }) => sum + violations.length, 0),
    };
  });
}

/**
 * Returns the violations of all rounds, and the reason for an abort. Empty if the run has passed.
 */
export function listViolations({ rounds, abortReason }: RunResult): string[] {
  const findings = rounds.flatMap(({ fault, violations }) =>
    violations.map((violation) => `${fault}: ${violation}`),
  );
  return abortReason === undefined ? findings : [...findings, abortReason];
}

export function formatRound(result: RoundResult): string {
  const { fault, victims, withoutWriteMs, withoutStartMs, violations } = result;
  const verdict = violations.length === 0 ? 'ok' : `${violations.length} VIOLATIONS`;
  const master = result.masterChanged ? ', new master' : '';
  const done = `${result.acknowledgedWrites} writes, ${result.acknowledgedTasks} tasks${master}`;
  return (
    `${fault.padEnd(22)} ${victims.join(' ').padEnd(14)} without a write ${formatSeconds(withoutWriteMs)}, ` +
    `without a launch ${formatSeconds(withoutStartMs)} · ${done} · ${verdict}`
  );
}

export function formatSkipped({ fault, reason }: SkippedFault): string {
  return `${fault.padEnd(22)} skipped: ${reason}`;
}

export function formatSummary(result: RunResult): string[] {
  const findings = listViolations(result);
  const head = `${'fault'.padEnd(22)} rounds   without a write (median, max)   without a launch (median, max)`;
  const rows = summarizeByFault(result.rounds).map(
    (row) =>
      `${row.fault.padEnd(22)} ${String(row.rounds).padStart(6)}   ` +
      `${formatSeconds(row.writeMedianMs)} ${formatSeconds(row.writeMaxMs)}                ` +
      `${formatSeconds(row.startMedianMs)} ${formatSeconds(row.startMaxMs)}`,
  );
  return [
    ...[head, ...rows, ...result.skipped.map(formatSkipped), ''],
    ...(findings.length === 0
      ? ['Nothing was lost, nothing ran twice, and no process exited unexpectedly.']
      : ['VIOLATIONS:', ...findings.map((finding) => `  ${finding}`)]),
  ];
}

function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(2).padStart(6)} s`;
}
