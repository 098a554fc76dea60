/** `mesozoo role ls|set|rm`: manages roles (queues) and their quotas. */

import { type Command, InvalidArgumentError } from 'commander';
import {
  type Amounts,
  type RoleReplies,
  type RoleView,
  roleSettingFields,
} from '#protocol/cluster/role-api.ts';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import { parseSecondsOption, parseSizeOption } from '../../core/arguments.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { printResult } from '../../core/print-result.ts';
import { listRoles } from '../../core/role-lookup.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatNumber, formatTable } from '../../format/table.ts';

/** The option value that removes a setting. */
const NONE = 'none';

type Field = keyof typeof roleSettingFields;
type SetOptions = Partial<
  Record<Field | 'timeoutDefault' | 'timeoutMax' | 'memPerCpuDefault', string | number | boolean>
> & { readonly force?: boolean };

export function addRole(program: Command, deps: CommandDeps): void {
  const role = program
    .command('role')
    .description('manage roles, which --queue names, and their quotas')
    .addHelpText(
      'after',
      `
A role exists as soon as it is used, as in: submit --queue team/a. Roles with settings are stored permanently.
Once any role has a limit, users may use only "default" and the roles that "role set" has configured.

Examples:
  mesozoo role ls
  mesozoo role set team --guarantee 50%
  mesozoo role set team/a --weight 2 --maximum cpus=4,mem=8G
  mesozoo role rm team/a`,
    );
  addList(role, deps);
  addSet(role, deps);
  addRemove(role, deps);
}

function addList(role: Command, deps: CommandDeps): void {
  const command = role
    .command('ls')
    .description('list roles with their settings, allocations and waiting tasks')
    .addHelpText(
      'after',
      `
GUARANTEE and MAXIMUM are shown as configured. EFFECTIVE is the guarantee with the current agents or, if none is set,
the role's share by weight. ALLOCATED, RUNNING and WAITING include sub-roles.

Examples:
  mesozoo role ls
  mesozoo role ls --json | jq '.[] | select(.waiting > 0)'`,
    );
  setAction(deps, command, async (context) => {
    const roles = await listRoles(context.connection);
    return printResult(context, roles, formatRolesTable(roles));
  });
}

function addSet(role: Command, deps: CommandDeps): void {
  const command = role
    .command('set')
    .description('change a role\'s settings; omitted ones are kept, and "none" removes one')
    .argument('<role>', 'role name; team/a is a sub-role of team')
    .option(
      '--weight <number>',
      'share relative to sibling roles (default: 1)',
      createNumberParser('weight'),
    )
    .option(
      '--guarantee <amount>',
      'resources that the role can always get: cpus=4,mem=8G, or 25% of its parent',
      createTextParser('guarantee'),
    )
    .option(
      '--maximum <amount>',
      'resources that the role never exceeds, in the same form',
      createTextParser('maximum'),
    )
    .option('--priority <number>', 'higher goes first (default: 0)', createNumberParser('priority'))
    .option(
      '--tasks-max <count>',
      'maximum number of running tasks',
      createNumberParser('tasksMax'),
    )
    .option(
      '--tasks-per-user-max <count>',
      'maximum number of running tasks per user',
      createNumberParser('tasksPerUserMax'),
    )
    .option(
      '--maximum-per-user <amount>',
      "resources that one user never exceeds: gpus=4, or 25% of the role's",
      createTextParser('maximumPerUser'),
    )
    .option(
      '--timeout-default <time>',
      'time limit of tasks without one: 30m, 4h (default: the longest)',
      parseTimeLimit,
    )
    .option('--timeout-max <time>', 'longest time limit that a task may ask for', parseTimeLimit)
    .option(
      '--mem-per-cpu-default <size>',
      'memory limit per cpu of tasks without --mem',
      (text) =>
        text === NONE ? NONE : validateSetting('memMiBPerCpuDefault', parseSizeOption(text)),
    )
    .option('--revocable', 'let its tasks start on cpus that other tasks leave idle')
    .option('--no-revocable', 'let only tasks that ask for it start on such cpus')
    .option(
      '--unreachable-seconds <time>',
      'how long its tasks wait for an unreachable agent before they run again (default: no limit)',
      (text) =>
        text === NONE ? NONE : validateSetting('unreachableSeconds', parseSecondsOption(text)),
    )
    .option('--force', 'accept a guarantee that the current agents cannot satisfy')
    .addHelpText(
      'after',
      `
Examples:
  mesozoo role set batch --maximum 50% --tasks-max 100
  mesozoo role set team/a --guarantee cpus=4,mem=8G --weight 2
  mesozoo role set default --timeout-default 4h --timeout-max 7d --maximum-per-user gpus=4
  mesozoo role set team/a --maximum none`,
    );
  setAction(deps, command, async (context, name: string, options: SetOptions) => {
    const { connection } = context;
    options.timeoutSecondsDefault = options.timeoutDefault;
    options.timeoutSecondsMax = options.timeoutMax;
    options.memMiBPerCpuDefault = options.memPerCpuDefault;
    const fields = Object.keys(roleSettingFields) as Field[];
    const changed = fields.filter((field) => options[field] !== undefined);
    const reply = await connection.call('role.set', {
      role: name,
      ...Object.fromEntries(changed.map((field) => [field, toRequestValue(options[field])])),
      ...(options.force === true && { force: true }),
    });
    printResult(context, reply, `${sanitize(reply.role)}: ${formatSettings(reply)}\n`);
    for (const report of reply.notes) context.report(`mesozoo: ${report}`);
    return exitCodes.ok;
  });
}

function addRemove(role: Command, deps: CommandDeps): void {
  const command = role
    .command('rm')
    .description("remove a role's settings; its tasks continue with the defaults")
    .argument('<role>', 'role name')
    .addHelpText('after', '\nExamples:\n  mesozoo role rm batch\n  mesozoo role rm team/a');
  setAction(deps, command, async (context, name: string) => {
    const { connection } = context;
    const reply = await connection.call('role.remove', { role: name });
    return printResult(context, reply, `Removed the settings of ${sanitize(reply.role)}\n`);
  });
}

/** Validates a value locally with the master's schema, before any request is sent. */
function validateSetting(field: Field, value: string | number): string | number {
  const { error } = roleSettingFields[field].safeParse(value);
  if (error === undefined) return value;
  const message = error.issues[0]!.message;
  throw new InvalidArgumentError(`${message[0]!.toUpperCase()}${message.slice(1)}.`);
}

function createTextParser(field: Field): (text: string) => string | number {
  return (text) => (text === NONE ? NONE : validateSetting(field, text));
}

function createNumberParser(field: Field): (text: string) => string | number {
  // Number('') would be 0.
  return (text) =>
    text === NONE ? NONE : validateSetting(field, text.trim() === '' ? Number.NaN : Number(text));
}

function parseTimeLimit(text: string): string | number {
  return text === NONE ? NONE : validateSetting('timeoutSecondsMax', parseSecondsOption(text));
}

/** Converts "none" to null here, because commander cannot store null as an option value. */
function toRequestValue(option: SetOptions[Field]): SetOptions[Field] | null {
  return option === NONE ? null : option;
}

function formatSettings({ settings }: RoleReplies['set']): string {
  const words = Object.entries(settings).map(
    ([name, value]) => `${settingLabels[name] ?? name} ${value}`,
  );
  return sanitize(words.join(', '));
}

const settingLabels: Readonly<Record<string, string>> = {
  unreachableSeconds: 'unreachable seconds',
  tasksMax: 'max tasks',
  tasksPerUserMax: 'max tasks per user',
  maximumPerUser: 'maximum per user',
  timeoutSecondsDefault: 'default time limit (s)',
  timeoutSecondsMax: 'longest time limit (s)',
  memMiBPerCpuDefault: 'default memory per cpu (MiB)',
};

const lentColumn = { title: 'LENT', value: ({ lent }: RoleView) => lent && formatAmounts(lent) };

const revocableColumn = {
  title: 'REVOCABLE',
  value: ({ settings: { revocable } }: RoleView) =>
    revocable === undefined ? undefined : revocable ? 'yes' : 'no',
};

/** Each is shown only if a role has the setting. */
const limitColumns = [
  { title: 'USER MAXIMUM', value: ({ settings }: RoleView) => settings.maximumPerUser },
  {
    title: 'DEFAULT TIME',
    value: ({ settings }: RoleView) => formatTimeLimit(settings.timeoutSecondsDefault),
  },
  {
    title: 'MAX TIME',
    value: ({ settings }: RoleView) => formatTimeLimit(settings.timeoutSecondsMax),
  },
  {
    title: 'MEM PER CPU',
    value: ({ settings: { memMiBPerCpuDefault: size } }: RoleView) => size && formatMebibytes(size),
  },
  {
    title: 'UNREACHABLE',
    value: ({ settings }: RoleView) => formatTimeLimit(settings.unreachableSeconds),
  },
];

function formatTimeLimit(seconds: number | undefined): string | undefined {
  return seconds === undefined ? undefined : formatDuration(seconds * 1000);
}

function formatRolesTable(roles: readonly RoleView[]): string {
  return formatTable<RoleView>(
    [
      { title: 'ROLE', value: ({ role }) => role },
      { title: 'WEIGHT', align: 'right', value: ({ settings }) => settings.weight },
      { title: 'PRIORITY', align: 'right', value: ({ settings }) => settings.priority },
      { title: 'GUARANTEE', value: ({ settings }) => settings.guarantee },
      { title: 'EFFECTIVE', value: ({ guaranteed }) => formatAmounts(guaranteed) },
      { title: 'MAXIMUM', value: ({ settings }) => settings.maximum },
      { title: 'ALLOCATED', value: ({ allocated }) => formatAmounts(allocated) },
      ...(roles.some(({ lent, settings }) => lent ?? settings.revocable) ? [lentColumn] : []),
      {
        title: 'RUNNING',
        align: 'right',
        value: ({ tasks, settings: { tasksMax } }) =>
          tasksMax === undefined ? tasks : `${tasks} of ${tasksMax}`,
      },
      { title: 'PER USER', align: 'right', value: ({ settings }) => settings.tasksPerUserMax },
      ...limitColumns.filter(({ value }) => roles.some(value)),
      { title: 'WAITING', align: 'right', value: ({ waiting }) => waiting },
      ...(roles.some(({ settings }) => settings.revocable !== undefined) ? [revocableColumn] : []),
    ],
    roles,
  );
}

/** Shows only CPUs and memory; --json has the other resources. */
function formatAmounts({ cpus = 0, mem = 0 }: Amounts): string {
  return `${formatNumber(cpus, 2)} cpus, ${formatMebibytes(mem)}`;
}
