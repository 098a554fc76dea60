/** `mesozoo usage`: reports the resource usage of ended tasks, per user and period. */

import { type Command, Option } from 'commander';
import { formatDuration } from '#protocol/core/format.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { addUsageRecords, type Usage, type UsageRow } from '#protocol/tasks/history-api.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { formatNumber, formatTable } from '../../format/table.ts';
import { createTimeParser } from '../../format/times.ts';

/** The length of the prefix of `2027-01-31` that identifies each period. */
const periods = { day: 10, month: 7, year: 4, user: 0 };

interface Options {
  readonly since?: number;
  readonly until?: number;
  readonly user?: string;
  readonly by: keyof typeof periods;
}
interface Row {
  readonly period: string;
  readonly owner: string;
  readonly sums: Usage;
}

export function addUsage(program: Command, deps: CommandDeps): void {
  const command = program
    .command('usage')
    .description('report the resource usage of ended tasks per user and day')
    .option('--since <time>', 'first day: 2027-01-01, yesterday, 30d', parseDay)
    .option('--until <time>', 'last day, inclusive', parseDay)
    .option('--user <owner>', 'only this user')
    .addOption(
      new Option('--by <period>', 'period that one row sums up')
        .choices(Object.keys(periods))
        .default('day'),
    )
    .addHelpText(
      'after',
      `
A task counts, with all its attempts, on the UTC day on which it ended. CPU TIME is measured. The ALLOCATED columns are
the requested resources × wall time.

Examples:
  mesozoo usage --since 7d
  mesozoo usage --by month --json`,
    );
  setAction(deps, command, async (context, options: Options) => {
    const { by } = options;
    const rows = sumByPeriod(await readUsage(context.connection, options), by);
    if (context.json)
      context.printJson(
        rows.map(({ period, owner, sums }) => ({
          ...(by !== 'user' && { [by]: period }),
          owner,
          ...sums,
        })),
      );
    else if (rows.length === 0) context.report('No matching task has ended.');
    else context.print(formatUsageTable(rows, by));
    return exitCodes.ok;
  });
}

/** A plain date is a UTC day, like the report's rows, whatever the user's time zone. */
function parseDay(text: string): number {
  const atMs = createTimeParser('past')(text);
  const isDate = /^\d{4}-\d\d-\d\d$/.test(text);
  return isDate ? Date.parse(text) : Math.floor(atMs / DAY_MS) * DAY_MS;
}

async function readUsage(
  connection: Connection,
  { since = 0, until, user }: Options,
): Promise<UsageRow[]> {
  const { usage } = await readAllPages(connection, 'task.usage', {
    sinceMs: since,
    ...(until !== undefined && { untilMs: until + DAY_MS }),
    ...(user !== undefined && { owner: user }),
  });
  return usage;
}

function sumByPeriod(days: readonly UsageRow[], by: Options['by']): Row[] {
  const rows = new Map<string, Row>();
  for (const { dayMs, owner, ...sums } of days) {
    const period = new Date(dayMs).toISOString().slice(0, periods[by]);
    const key = `${period} ${owner}`;
    rows.set(key, { period, owner, sums: addUsageRecords(rows.get(key)?.sums, sums) });
  }
  return [...rows.values()];
}

function formatUsageTable(rows: readonly Row[], by: Options['by']): string {
  const column = (title: string, of: (sums: Usage) => string | number) => ({
    title,
    align: 'right' as const,
    value: ({ sums }: Row) => of(sums),
  });
  return formatTable<Row>(
    [
      ...(by === 'user'
        ? []
        : [{ title: `${by.toUpperCase()} (UTC)`, value: (row: Row) => row.period }]),
      { title: 'USER', value: (row) => row.owner },
      column('TASKS', (sums) => sums.tasks),
      column('FINISHED', (sums) => sums.finished),
      column('WALL TIME', (sums) => formatDuration(sums.wallSeconds * 1000)),
      column('CPU TIME', (sums) => formatDuration(sums.cpuSeconds * 1000)),
      column('CPU ALLOCATED', (sums) => formatDuration(sums.allocatedCpuSeconds * 1000)),
      column('GPU ALLOCATED', (sums) => formatDuration(sums.allocatedGpuSeconds * 1000)),
      column(
        'MEM ALLOCATED',
        (sums) => `${formatNumber(sums.allocatedMemMiBSeconds / 1024 / 3600, 2)} GiB h`,
      ),
    ],
    rows,
  );
}
