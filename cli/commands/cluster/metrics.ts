/** `mesozoo metrics`: how full the cluster is and how its tasks fare, now and of late, of all or role by role. */
import { type Command, createOption } from 'commander';
import type { Metrics, Ratios, RatiosOverTime } from '../../../protocol/cluster/cluster-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { duration, percent, table } from '../../format/table.ts';

const spans = { now: 'now', minute: 'over the last minute', hour: 'over the last hour' } as const;
type SpanName = keyof typeof spans;

export function addMetrics(program: Command, deps: CommandDeps): void {
  const command = program
    .command('metrics')
    .description('how full the cluster is and how its tasks fare, now and of late')
    .argument('[role]', 'only of it, and those below it')
    .addOption(createOption('--roles <over>', 'a line for each role').choices(Object.keys(spans)))
    .addHelpText(
      'after',
      `
RAR  held by tasks, of what the agents have that can be reached; beside it what is on offer
RU   used, as the agents measure it
TSD  run time, of the time from submission to end; and the mean time from submission to start
TSR  finished, of the tasks that have ended

TSD and TSR are those of tasks that were submitted; "now" they count all that are still kept.

Examples:
  mesozoo metrics
  mesozoo metrics team/a
  mesozoo metrics --roles hour
  mesozoo metrics --json | jq .lastHour`,
    );
  addClusterOptions(command).action(
    async (role: string | undefined, { roles }: { roles?: SpanName }) => {
      if (role !== undefined && roles !== undefined)
        throw new MesozooError('BAD_ARGUMENT', 'either one role, or --roles for all');
      await runWithCluster(deps, command, async (context) => {
        const { subjects, ask } = context.connection;
        const metrics = await ask<Metrics>(subjects.metrics(), {}, { repeatable: true });
        const of = role === undefined ? metrics : ofRole(metrics, role);
        if (context.json) context.printJson(of);
        else context.print(roles === undefined ? overTime(of) : roleByRole(metrics, roles));
        return exitCodes.ok;
      });
    },
  );
}

function ofRole({ roles }: Metrics, role: string): RatiosOverTime {
  const found = Object.hasOwn(roles, role) ? roles[role] : undefined;
  if (found === undefined)
    throw new MesozooError('BAD_ARGUMENT', `nothing is known of a role ${JSON.stringify(role)}`);
  return found;
}

interface Line {
  readonly name: string;
  readonly value: (ratios: Ratios) => string;
}

const lines: readonly Line[] = [
  { name: 'TSD  run time', value: ({ taskSchedulingDelay: { ratio } }) => percent(ratio) },
  { name: 'TSD  to the start', value: ({ taskSchedulingDelay }) => seconds(taskSchedulingDelay) },
  { name: 'TSR  finished', value: ({ taskSuccessRate }) => percent(taskSuccessRate) },
];

function overTime(of: RatiosOverTime): string {
  const shares = (
    name: string,
    sharesOf: (ratios: Ratios) => Readonly<Record<string, number | null>>,
  ) =>
    Object.keys(sharesOf(of)).map(
      (resource): Line => ({
        name: `${name} ${resource}`,
        value: (ratios) => percent(sharesOf(ratios)[resource] ?? null),
      }),
    );
  return table<Line>(
    [
      { title: '', value: ({ name }) => name },
      { title: 'NOW', align: 'right', value: ({ value }) => value(of) },
      { title: 'LAST MINUTE', align: 'right', value: ({ value }) => value(of.lastMinute) },
      { title: 'LAST HOUR', align: 'right', value: ({ value }) => value(of.lastHour) },
    ],
    [
      ...shares('RAR  held', ({ resourceAllocationRatio }) => resourceAllocationRatio),
      ...shares('     offered', ({ resourceOfferedRatio }) => resourceOfferedRatio),
      ...shares('     reserved', ({ resourceReservedRatio }) => resourceReservedRatio),
      ...shares('RU   used', ({ resourceUtilization }) => resourceUtilization),
      ...lines,
    ],
  );
}

function roleByRole({ roles, rolesLeftOut }: Metrics, span: SpanName): string {
  const rows = Object.entries(roles).map(([role, of]) => ({
    role,
    ratios: { now: of, minute: of.lastMinute, hour: of.lastHour }[span],
  }));
  const text = table(
    [
      { title: 'ROLE', value: ({ role }) => role },
      ...(['cpus', 'mem'] as const).flatMap((resource) => [
        {
          title: `${resource.toUpperCase()} HELD`,
          align: 'right' as const,
          value: ({ ratios }: (typeof rows)[number]) =>
            percent(ratios.resourceAllocationRatio[resource]),
        },
        {
          title: 'USED',
          align: 'right' as const,
          value: ({ ratios }: (typeof rows)[number]) =>
            percent(ratios.resourceUtilization[resource]),
        },
      ]),
      ...lines.map(({ name, value }) => ({
        title: name.slice(5).toUpperCase(),
        align: 'right' as const,
        value: ({ ratios }: (typeof rows)[number]) => value(ratios),
      })),
    ],
    rows,
  );
  const more = rolesLeftOut === 0 ? '' : `${rolesLeftOut} more roles, which hold less\n`;
  return `Of each role, with those below it, ${spans[span]}:\n${text}${more}`;
}

function seconds({ secondsMean }: Ratios['taskSchedulingDelay']): string {
  return secondsMean === null ? '-' : duration(secondsMean * 1000);
}
