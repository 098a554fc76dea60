/** `mesozoo grant` and `mesozoo revoke`: who may do what, in which role. */
import type { Command } from 'commander';
import type { Grant, UserReplies } from '../../../protocol/auth/user-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { table } from '../../format/table.ts';

const WHO = 'a user, @GROUP, or @everybody';
const RIGHT = 'submit, manage or operate';
const ROLE = ['--role <role>', 'in this role and below it (default: in all)'] as const;

export function addGrant(program: Command, deps: CommandDeps): void {
  const command = program
    .command('grant')
    .description('gives a right to a user or a group; alone, it lists what was granted')
    .argument('[user]', WHO)
    .argument('[right]', RIGHT)
    .option(...ROLE)
    .addHelpText(
      'after',
      `
Rights:
  submit   tasks, schedules and frameworks of one's own; at first everybody may, in all roles
  manage   looks into the tasks of others, and steers them
  operate  everything: roles, agents, machines, users

Examples:
  mesozoo grant
  mesozoo grant ada operate
  mesozoo revoke @everybody submit && mesozoo grant @lab submit --role lab
  mesozoo grant bob manage --role lab/teaching`,
    );
  addClusterOptions(command).action(
    async (to: string | undefined, right: string | undefined, { role }: { role?: string }) => {
      if (right === undefined && (to ?? role) !== undefined)
        throw new MesozooError('BAD_ARGUMENT', `name ${WHO}, and a right: ${RIGHT}`);
      await runWithCluster(deps, command, (context) =>
        to === undefined ? listGrants(context) : change(context, 'grant', { to, right, role }),
      );
    },
  );
}

export function addRevoke(program: Command, deps: CommandDeps): void {
  const command = program
    .command('revoke')
    .description('takes a right back, as it was granted; what was submitted goes on')
    .argument('<user>', WHO)
    .argument('<right>', RIGHT)
    .option(...ROLE)
    .addHelpText('after', '\nExamples:\n  mesozoo revoke bob manage --role lab/teaching');
  addClusterOptions(command).action(
    async (to: string, right: string, { role }: { role?: string }) =>
      runWithCluster(deps, command, (context) => change(context, 'revoke', { to, right, role })),
  );
}

/** `submit, manage in lab`. */
export function rightsInWords(grants: readonly Grant[]): string {
  if (grants.some(({ right }) => right === 'operate')) return 'operate';
  const words = grants.map(({ right, role }) =>
    role === undefined ? right : `${right} in ${role}`,
  );
  return [...new Set(words)].join(', ') || 'only look';
}

async function change(context: Context, how: 'grant' | 'revoke', grant: object): Promise<number> {
  const { ask, subjects } = context.connection;
  const repeatable = how === 'grant';
  const done = await ask<UserReplies[typeof how]>(subjects.user(how), grant, { repeatable });
  if (context.json) context.printJson(done);
  else {
    const said = `${how === 'grant' ? 'Granted to' : 'Revoked from'} ${done.to}`;
    context.print(`${foreignText(`${said}: ${rightsInWords([done])}`)}\n`);
    for (const note of done.notes) context.note(foreignText(note));
  }
  return exitCodes.ok;
}

async function listGrants(context: Context): Promise<number> {
  const { ask, subjects } = context.connection;
  const options = { repeatable: true };
  const { grants } = await ask<UserReplies['grants']>(subjects.user('grants'), {}, options);
  if (context.json) context.printJson(grants);
  else if (grants.length > 0) context.print(grantsTable(grants));
  else context.print('Nothing is granted: only "local" may submit.\n');
  return exitCodes.ok;
}

function grantsTable(grants: readonly Grant[]): string {
  return table<Grant>(
    [
      { title: 'TO', value: ({ to }) => to },
      { title: 'RIGHT', value: ({ right }) => right },
      { title: 'ROLE', value: ({ role }) => role ?? 'all' },
    ],
    grants,
  );
}
