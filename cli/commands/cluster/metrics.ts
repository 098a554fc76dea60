/**
 * `mesozoo metrics`: shows allocation, utilization, scheduling delay and success rate, for the
 * cluster or per role.
 */

import { type Command, createOption } from 'commander';
import type { Metrics, Ratios, RatiosOverTime } from '#protocol/cluster/cluster-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { formatPercent, formatTable } from '../../format/table.ts';

const periods = { now: 'now', minute: 'over the last minute', hour: 'over the last hour' } as const;
type Period = keyof typeof periods;

export function addMetrics(program: Command, deps: CommandDeps): void {
  const command = program
    .command('metrics')
    .description('show allocation, utilization, scheduling delay and success rate')
    .argument('[role]', 'only this role and its sub-roles')
    .addOption(
      createOption('--roles <over>', 'show one row per role for this period').choices(
        Object.keys(periods),
      ),
    )
    .addHelpText(
      'after',
      `
RAR  resource allocation ratio: the share of reachable agents' resources that is allocated, offered or reserved
     Resources that are lent to revocable tasks are shown beside it, if there are any
RU   resource utilization, as measured by the agents; it includes what revocable tasks use
TSD  task scheduling delay: run time ÷ time from submission to end, and the mean time from submission to start
TSR  task success rate: finished ÷ ended tasks

TSD and TSR cover submitted tasks, not those of other frameworks. NOW counts all tasks that are still retained.

Examples:
  mesozoo metrics
  mesozoo metrics team/a
  mesozoo metrics --roles hour
  mesozoo metrics --json | jq .lastHour`,
    );
  addClusterOptions(command).action(
    async (role: string | undefined, { roles }: { roles?: Period }) => {
      if (role !== undefined && roles !== undefined)
        throw new MesozooError('BAD_ARGUMENT', 'specify either one role or --roles, not both');
      await runWithCluster(deps, command, async (context) => {
        const metrics = await context.connection.call('metrics.get', {});
        const series = role === undefined ? metrics : getRoleMetrics(metrics, role);
        if (context.json) context.printJson(series);
        else
          context.print(
            roles === undefined ? formatByPeriod(series) : formatByRole(metrics, roles),
          );
        return exitCodes.ok;
      });
    },
  );
}

function getRoleMetrics({ roles }: Metrics, role: string): RatiosOverTime {
  const found = Object.hasOwn(roles, role) ? roles[role] : undefined;
  if (found === undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `there are no metrics for the role ${JSON.stringify(role)}`,
    );
  return found;
}

interface MetricRow {
  readonly name: string;
  readonly value: (ratios: Ratios) => string;
}

const taskRows: readonly MetricRow[] = [
  { name: 'TSD  run time', value: ({ taskSchedulingDelay: { ratio } }) => formatPercent(ratio) },
  {
    name: 'TSD  time to start',
    value: ({ taskSchedulingDelay }) => formatMeanDelay(taskSchedulingDelay),
  },
  { name: 'TSR  finished', value: ({ taskSuccessRate }) => formatPercent(taskSuccessRate) },
  {
    name: '     never started',
    value: ({ tasksNeverStarted }) => String(tasksNeverStarted ?? '-'),
  },
];

const lendingRows: readonly MetricRow[] = [
  { name: '     cpus lent', value: (ratios) => formatPercent(ratios.resourceLentRatio!.cpus) },
  { name: '     revocable', value: (ratios) => formatPercent(ratios.revocableUtilization!.cpus) },
];

function isLending({ resourceLentRatio }: Ratios): boolean {
  return (resourceLentRatio?.cpus ?? 0) > 0;
}

function formatByPeriod(series: RatiosOverTime): string {
  const shares = (
    name: string,
    getShares: (ratios: Ratios) => Readonly<Record<string, number | null>>,
  ) =>
    Object.keys(getShares(series)).map(
      (resource): MetricRow => ({
        name: `${name} ${resource}`,
        value: (ratios) => formatPercent(getShares(ratios)[resource] ?? null),
      }),
    );
  const hasLent = [series, series.lastHour].some(isLending);
  return formatTable<MetricRow>(
    [
      { title: '', value: ({ name }) => name },
      { title: 'NOW', align: 'right', value: ({ value }) => value(series) },
      { title: 'LAST MINUTE', align: 'right', value: ({ value }) => value(series.lastMinute) },
      { title: 'LAST HOUR', align: 'right', value: ({ value }) => value(series.lastHour) },
    ],
    [
      ...shares('RAR  allocated', ({ resourceAllocationRatio }) => resourceAllocationRatio),
      ...(hasLent ? shares('     lent', ({ resourceLentRatio }) => resourceLentRatio!) : []),
      ...shares('     offered', ({ resourceOfferedRatio }) => resourceOfferedRatio),
      ...shares('     reserved', ({ resourceReservedRatio }) => resourceReservedRatio),
      ...shares('RU   used', ({ resourceUtilization }) => resourceUtilization),
      ...(hasLent
        ? shares('     revocable', ({ revocableUtilization }) => revocableUtilization!)
        : []),
      ...taskRows,
    ],
  );
}

function formatByRole({ roles, rolesLeftOut }: Metrics, period: Period): string {
  const rows = Object.entries(roles).map(([role, series]) => ({
    role,
    ratios: { now: series, minute: series.lastMinute, hour: series.lastHour }[period],
  }));
  const text = formatTable(
    [
      { title: 'ROLE', value: ({ role }) => role },
      ...(['cpus', 'mem'] as const).flatMap((resource) => [
        {
          title: `${resource.toUpperCase()} ALLOCATED`,
          align: 'right' as const,
          value: ({ ratios }: (typeof rows)[number]) =>
            formatPercent(ratios.resourceAllocationRatio[resource]),
        },
        {
          title: 'USED',
          align: 'right' as const,
          value: ({ ratios }: (typeof rows)[number]) =>
            formatPercent(ratios.resourceUtilization[resource]),
        },
      ]),
      ...[...(rows.some(({ ratios }) => isLending(ratios)) ? lendingRows : []), ...taskRows].map(
        ({ name, value }) => ({
          title: name.slice(5).toUpperCase(),
          align: 'right' as const,
          value: ({ ratios }: (typeof rows)[number]) => value(ratios),
        }),
      ),
    ],
    rows,
  );
  const more =
    rolesLeftOut === 0 ? '' : `${rolesLeftOut} more roles with smaller allocations are not shown\n`;
  return `Per role, including sub-roles, ${periods[period]}:\n${text}${more}`;
}

function formatMeanDelay({ secondsMean }: Ratios['taskSchedulingDelay']): string {
  return secondsMean === null ? '-' : formatDuration(secondsMean * 1000);
}
