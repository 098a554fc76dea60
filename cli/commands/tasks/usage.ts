/** `mesozoo usage`: what ended tasks have used, by user and day. */
import { type Command, Option } from 'commander';
import { DAY_MS, sumOf, type Usage, type UsageRow } from '../../../protocol/tasks/history-api.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { duration, round, table } from '../../format/table.ts';
import { momentValue } from '../../format/times.ts';

/** How much of `2027-01-31` names each. */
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
    .description('what ended tasks have used, by user and day')
    .option('--since <time>', 'from this day on: 2027-01-01, yesterday, 30d', dayValue)
    .option('--until <time>', 'up to and with this day', dayValue)
    .option('--user <owner>', 'only of this user')
    .addOption(
      new Option('--by <period>', 'what is summed in one row')
        .choices(Object.keys(periods))
        .default('day'),
    )
    .addHelpText(
      'after',
      `
A task counts with all its tries on the day (UTC) on which it ended. CPU TIME is measured; what is
ALLOCATED is what was asked for × wall time.

Examples:
  mesozoo usage --since 7d
  mesozoo usage --by month --json`,
    );
  addClusterOptions(command).action(async (options: Options) =>
    runWithCluster(deps, command, async (context) => {
      const { by } = options;
      const rows = summed(await readUsage(context.connection, options), by);
      if (context.json)
        context.printJson(
          rows.map(({ period, owner, sums }) => ({
            ...(by !== 'user' && { [by]: period }),
            owner,
            ...sums,
          })),
        );
      else if (rows.length === 0) context.note('No such task has ended.');
      else context.print(usageTable(rows, by));
      return exitCodes.ok;
    }),
  );
}

/** A date means the row of that date, wherever the user is. */
function dayValue(text: string): number {
  const atMs = momentValue('past')(text);
  const isDate = /^\d{4}-\d\d-\d\d$/.test(text);
  return isDate ? Date.parse(text) : Math.floor(atMs / DAY_MS) * DAY_MS;
}

async function readUsage(
  connection: Connection,
  { since = 0, until, user }: Options,
): Promise<UsageRow[]> {
  const rows: UsageRow[] = [];
  for (let sinceMs = since; ; sinceMs = rows.at(-1)!.dayMs + DAY_MS) {
    const { usage, more } = await connection.ask<TaskReplies['usage']>(
      connection.subjects.task('usage'),
      {
        sinceMs,
        ...(until !== undefined && { untilMs: until + DAY_MS }),
        ...(user !== undefined && { owner: user }),
      },
      { repeatable: true },
    );
    rows.push(...usage);
    if (!more) return rows;
  }
}

function summed(days: readonly UsageRow[], by: Options['by']): Row[] {
  const rows = new Map<string, Row>();
  for (const { dayMs, owner, ...sums } of days) {
    const period = new Date(dayMs).toISOString().slice(0, periods[by]);
    const key = `${period} ${owner}`;
    rows.set(key, { period, owner, sums: sumOf(rows.get(key)?.sums, sums) });
  }
  return [...rows.values()];
}

function usageTable(rows: readonly Row[], by: Options['by']): string {
  const figure = (title: string, of: (sums: Usage) => string | number) => ({
    title,
    align: 'right' as const,
    value: ({ sums }: Row) => of(sums),
  });
  return table<Row>(
    [
      ...(by === 'user'
        ? []
        : [{ title: `${by.toUpperCase()} (UTC)`, value: (row: Row) => row.period }]),
      { title: 'USER', value: (row) => row.owner },
      figure('TASKS', (sums) => sums.tasks),
      figure('FINISHED', (sums) => sums.finished),
      figure('WALL TIME', (sums) => duration(sums.wallSeconds * 1000)),
      figure('CPU TIME', (sums) => duration(sums.cpuSeconds * 1000)),
      figure('CPU ALLOCATED', (sums) => duration(sums.allocatedCpuSeconds * 1000)),
      figure('GPU ALLOCATED', (sums) => duration(sums.allocatedGpuSeconds * 1000)),
      figure(
        'MEM ALLOCATED',
        (sums) => `${round(sums.allocatedMemMiBSeconds / 1024 / 3600, 2)} GiB h`,
      ),
    ],
    rows,
  );
}
