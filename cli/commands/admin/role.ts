/** `mesozoo role ls|set|rm`: queues, and how much each of them gets. */
import { type Command, InvalidArgumentError } from 'commander';
import {
  type Amounts,
  type RoleReplies,
  type RoleView,
  roleSettingFields,
} from '../../../protocol/cluster/role-api.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { allRoles } from '../../core/role-lookup.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { mebibytes, round, table } from '../../format/table.ts';

/** Takes a setting away. */
const NONE = 'none';

type Field = keyof typeof roleSettingFields;
type SetOptions = Partial<Record<Field, string | number>> & { readonly force?: boolean };

export function addRole(program: Command, deps: CommandDeps): void {
  const role = program
    .command('role')
    .description('roles, which are the queues: what each is guaranteed, and never passes')
    .addHelpText(
      'after',
      `
A role is made by whoever uses it: submit --queue team/a. Those that have settings are kept.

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
    .description('all roles: settings, what they hold, and who waits')
    .addHelpText(
      'after',
      `
GUARANTEE and MAXIMUM as they were set; NOW is what the guarantee comes to with the agents of this moment (without one,
a share by weight). What a role holds, runs and waits for includes the roles under it.

Examples:
  mesozoo role ls
  mesozoo role ls --json | jq '.[] | select(.waiting > 0)'`,
    );
  addClusterOptions(command).action(async () =>
    runWithCluster(deps, command, async (context) => {
      const roles = await allRoles(context.connection);
      if (context.json) context.printJson(roles);
      else context.print(rolesTable(roles));
      return exitCodes.ok;
    }),
  );
}

function addSet(role: Command, deps: CommandDeps): void {
  const command = role
    .command('set')
    .description('changes settings of a role; those that are not given stay, "none" takes one away')
    .argument('<role>', 'its name; team/a lies in team')
    .option('--weight <number>', 'of its share, beside its siblings (1)', numberOf('weight'))
    .option(
      '--guarantee <amount>',
      'what it can have whenever it asks for it: cpus=4,mem=8G, or 25% of its parent',
      textOf('guarantee'),
    )
    .option('--maximum <amount>', 'what it never passes, in the same form', textOf('maximum'))
    .option('--priority <number>', 'greater goes first (0)', numberOf('priority'))
    .option('--tasks-max <count>', 'tasks that run at one time', numberOf('tasksMax'))
    .option('--tasks-per-user-max <count>', 'the same of each user', numberOf('tasksPerUserMax'))
    .option('--force', 'also a guarantee that the agents known now could not keep')
    .addHelpText(
      'after',
      `
Examples:
  mesozoo role set batch --maximum 50% --tasks-max 100
  mesozoo role set team/a --guarantee cpus=4,mem=8G --weight 2
  mesozoo role set team/a --maximum none`,
    );
  addClusterOptions(command).action(async (name: string, options: SetOptions) =>
    runWithCluster(deps, command, async (context) => {
      const { connection } = context;
      const fields = Object.keys(roleSettingFields) as Field[];
      const given = fields.filter((field) => options[field] !== undefined);
      const reply = await connection.ask<RoleReplies['set']>(
        connection.subjects.role('set'),
        {
          role: name,
          ...Object.fromEntries(given.map((field) => [field, givenBy(options[field])])),
          ...(options.force === true && { force: true }),
        },
        { repeatable: true },
      );
      if (context.json) context.printJson(reply);
      else context.print(`${foreignText(reply.role)}: ${settingsText(reply)}\n`);
      for (const note of reply.notes) context.note(`mesozoo: ${note}`);
      return exitCodes.ok;
    }),
  );
}

function addRemove(role: Command, deps: CommandDeps): void {
  const command = role
    .command('rm')
    .description('takes the settings of a role away; whoever uses it goes on with the defaults')
    .argument('<role>', 'its name')
    .addHelpText('after', '\nExamples:\n  mesozoo role rm batch\n  mesozoo role rm team/a');
  addClusterOptions(command).action(async (name: string) =>
    runWithCluster(deps, command, async (context) => {
      const { connection } = context;
      const subject = connection.subjects.role('remove');
      const reply = await connection.ask<RoleReplies['remove']>(subject, { role: name });
      if (context.json) context.printJson(reply);
      else context.print(`${foreignText(reply.role)} has no settings any more\n`);
      return exitCodes.ok;
    }),
  );
}

/** Wrong values are refused here by the master's own rules, before anybody is asked. */
function checked(field: Field, value: string | number): string | number {
  const { error } = roleSettingFields[field].safeParse(value);
  if (error === undefined) return value;
  const message = error.issues[0]!.message;
  throw new InvalidArgumentError(`${message[0]!.toUpperCase()}${message.slice(1)}.`);
}

function textOf(field: Field): (text: string) => string | number {
  return (text) => (text === NONE ? NONE : checked(field, text));
}

function numberOf(field: Field): (text: string) => string | number {
  // An empty text would be 0.
  return (text) =>
    text === NONE ? NONE : checked(field, text.trim() === '' ? Number.NaN : Number(text));
}

/** Commander knows no null. */
function givenBy(option: string | number | undefined): string | number | null | undefined {
  return option === NONE ? null : option;
}

function settingsText({ settings }: RoleReplies['set']): string {
  const words = Object.entries(settings).map(
    ([name, value]) => `${wordsOf[name] ?? name} ${value}`,
  );
  return foreignText(words.join(', '));
}

const wordsOf: Readonly<Record<string, string>> = {
  tasksMax: 'tasks at most',
  tasksPerUserMax: 'tasks of each user at most',
};

function rolesTable(roles: readonly RoleView[]): string {
  return table<RoleView>(
    [
      { title: 'ROLE', value: ({ role }) => role },
      { title: 'WEIGHT', align: 'right', value: ({ settings }) => settings.weight },
      { title: 'PRIORITY', align: 'right', value: ({ settings }) => settings.priority },
      { title: 'GUARANTEE', value: ({ settings }) => settings.guarantee },
      { title: 'NOW', value: ({ guaranteed }) => amountsText(guaranteed) },
      { title: 'MAXIMUM', value: ({ settings }) => settings.maximum },
      { title: 'HOLDS', value: ({ held }) => amountsText(held) },
      {
        title: 'RUNS',
        align: 'right',
        value: ({ tasks, settings: { tasksMax } }) =>
          tasksMax === undefined ? tasks : `${tasks} of ${tasksMax}`,
      },
      { title: 'PER USER', align: 'right', value: ({ settings }) => settings.tasksPerUserMax },
      { title: 'WAIT', align: 'right', value: ({ waiting }) => waiting },
    ],
    roles,
  );
}

/** The rest is in the JSON. */
function amountsText({ cpus = 0, mem = 0 }: Amounts): string {
  return `${round(cpus, 2)} cpus, ${mebibytes(mem)}`;
}
