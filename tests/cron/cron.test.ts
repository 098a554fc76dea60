/**
 * Compares our schedules with the recorded runs of Debian's cron (record.ts).
 * docs/reference/schedules.md lists the differences.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Calendar } from '#actors/framework/tasks/cron/calendar.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatRuns, type Period, periods } from './cases.ts';

const recording: Record<string, Record<string, string>> = JSON.parse(
  readFileSync(join(import.meta.dirname, 'recording.json'), 'utf8'),
).periods;

/** Cron accepts these, but ignores a reversed range and the rest of a malformed field. */
const rejectedOnlyHere = [
  ...['50-10', '50-10/5', '50-10,30'].map((minute) => `${minute} * * * *`),
  ...['6-0', '7-1', '5-1', 'fri-mon'].map((weekday) => `0 0 * 1-2 ${weekday}`),
  ...['15 22-2 * * *', '0 0 25-5 * *', '0 0 1 nov-feb *', '0 0 25-5 1-2 mon', '0 0 13 1-4 5-1'],
  ...['1-2-3', '*/2/3', '1.5', '*5', '**', '*-5', '1~5'].map((minute) => `${minute} * * * *`),
  '@reboot',
];

/** Expressions that cron rejects or reads differently, each with a crontab line of the same meaning. */
const equivalents: Readonly<Record<string, string>> = {
  '0 0 * 1-2 mon-sun': '0 0 * 1-2 1-7',
  '0 0 * 1-2 fri-sun': '0 0 * 1-2 5-7',
  '0 0 * 1-2 sat-sun': '0 0 * 1-2 6-7',
  '0 */20 * * * *': '*/20\t*\t*\t*\t*',
  '? * * * *': '* * * * *',
  '15 ? * * *': '15 * * * *',
  '0 0 * 1-2 ?': '0 0 * 1-2 0-6',
  '0 0 ? 1-4 mon': '0 0 */1 1-4 mon',
  '0 0 13 1-4 ?': '0 0 13 1-4 */1',
  '0 0 * 1-2 +1': '0 0 * 1-2 1',
  '@DAILY': '@daily',
  '@Weekly': '@weekly',
};

/** Results that no crontab line has. */
const ownResults: Readonly<Record<string, string>> = {
  '0 0 L * *': '8640 44640 41760 ((44640 43200)×2 44640)×2',
  '0 0 15W * *': '30240 44640 41760 44640 43200×2 44640×2 46080 41760 44640×2',
  '0 0 * 1-2 5L': '46080 40320',
  '0 0 * 1-2 5#2': '25920 40320',
  '0 0 * 1-2 fri#2': '25920 40320',
};

function listRuns(period: Period, expression: string): string {
  try {
    const calendar = new Calendar(expression, period.timeZone);
    const timesMs: number[] = [];
    let atMs = calendar.after(period.fromMs);
    for (; atMs !== undefined && atMs < period.untilMs; atMs = calendar.after(atMs))
      timesMs.push(atMs);
    return formatRuns(period, timesMs);
  } catch (error) {
    if (error instanceof MesozooError) return 'refused';
    throw error;
  }
}

/** After a skipped hour, cron starts a job once for each skipped time, all in the same minute. */
function mergeSimultaneous(runs: string): string {
  return runs.replace(/ 0(×\d+)?\b/g, '').replace(/\b30 30\b/, '30×2');
}

test.each(periods)('schedules run when cron does: $name', (period) => {
  const recorded = recording[period.name]!;
  const getExpected = (expression: string) =>
    ownResults[expression] ??
    (rejectedOnlyHere.includes(expression)
      ? 'refused'
      : mergeSimultaneous(recorded[equivalents[expression] ?? expression]!));
  const tabulate = (get: (expression: string) => string) =>
    Object.fromEntries(period.expressions.map((expression) => [expression, get(expression)]));
  expect(tabulate((expression) => listRuns(period, expression))).toEqual(tabulate(getExpected));
});
