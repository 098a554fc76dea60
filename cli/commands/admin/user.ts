/** `mesozoo user add|rm|ls|password|nats-config`: who may use the cluster. */
import type { Command } from 'commander';
import { loginNameOf } from '../../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { UserReplies, UserView } from '../../../protocol/auth/user-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { type NatsLogin, natsConfigForOthers } from '../../../protocol/nats/nats-config.ts';
import { userPermissions } from '../../../protocol/nats/permissions.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { list } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions, clusterOptionsOf } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { table } from '../../format/table.ts';
import { rightsInWords } from './grant.ts';

export function addUser(program: Command, deps: CommandDeps): void {
  const user = program
    .command('user')
    .description('who may use the cluster')
    .addHelpText(
      'after',
      `
"local" is the account that started the cluster. It is always there, and may do everything.

Examples:
  mesozoo user add ada --group lab
  mesozoo user ls
  mesozoo user password ada --renew
  mesozoo user rm ada`,
    );
  addAdd(user, deps);
  addList(user, deps);
  addPassword(user, deps);
  addRemove(user, deps);
  addNatsConfig(user, deps);
}

function addAdd(user: Command, deps: CommandDeps): void {
  const command = user
    .command('add')
    .description('adds one, or changes the account and groups of one who is there')
    .argument('<name>', 'letters, digits, ".", "_", "@", "$" and "-"')
    .option('--account <name>', 'of Unix, that the tasks run as (default: the same name)')
    .option('--group <names>', 'all groups; several with commas, or again', list)
    .option('--no-group', 'in none')
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo user add ada\n  mesozoo user add ci --account builder --group lab,robots',
    );
  addClusterOptions(command).action(
    async (name: string, { account, group }: { account?: string; group?: string[] | false }) =>
      runWithCluster(deps, command, async (context) => {
        const { ask, subjects } = context.connection;
        const request = { name, account, groups: group === false ? [] : group };
        const added = await ask<UserReplies['add']>(subjects.user('add'), request);
        if (added.password !== undefined)
          await untilNatsTakes(context, command, name, added.password);
        if (context.json) context.printJson(added);
        else {
          context.print(usersTable([added]));
          if (added.password !== undefined) {
            context.print(`\nPassword, for NATS and HTTP: ${foreignText(added.password)}\n`);
            context.note(accountNote(foreignText(added.account ?? name)));
          }
          if (loginNameOf(name) !== name)
            context.note(
              `The cluster has a login "${name}" itself: he logs in as "${loginNameOf(name)}".`,
            );
        }
        return exitCodes.ok;
      }),
  );
}

function accountNote(account: string): string {
  return `Tasks run as the account "${account}", which the agents' machines must have. If it is a further account on the cluster's own machine, programs and the page need a login from now on: see "mesozoo whoami --env" and "mesozoo page".`;
}

function addList(user: Command, deps: CommandDeps): void {
  const command = user
    .command('ls')
    .description('all users, with what they may do')
    .addHelpText('after', '\nExamples:\n  mesozoo user ls');
  addClusterOptions(command).action(async () =>
    runWithCluster(deps, command, async (context) => {
      const users = await allUsers(context.connection);
      if (context.json) context.printJson(users);
      else context.print(usersTable(users));
      return exitCodes.ok;
    }),
  );
}

function addPassword(user: Command, deps: CommandDeps): void {
  const command = user
    .command('password')
    .description('prints it, for NATS clients and HTTP')
    .argument('[user]', 'of another one, for operators')
    .option('--renew', 'makes another one: the former holds no more')
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo user password\n  mesozoo user password ada --renew',
    );
  addClusterOptions(command).action(
    async (name: string | undefined, { renew }: { renew?: boolean }) =>
      runWithCluster(deps, command, async (context) => {
        const { ask, subjects } = context.connection;
        const told = await ask<UserReplies['password']>(subjects.user('password'), { name, renew });
        if (renew) await untilNatsTakes(context, command, told.name, told.password);
        if (context.json) context.printJson(told);
        else context.print(`${foreignText(told.password)}\n`);
        return exitCodes.ok;
      }),
  );
}

function addRemove(user: Command, deps: CommandDeps): void {
  const command = user
    .command('rm')
    .description('takes the password and all rights away; tasks that were submitted go on')
    .argument('<user>')
    .addHelpText('after', '\nExamples:\n  mesozoo user rm ada && mesozoo kill --user ada');
  addClusterOptions(command).action(async (name: string) =>
    runWithCluster(deps, command, async (context) => {
      const { ask, subjects } = context.connection;
      const removed = await ask<UserReplies['remove']>(subjects.user('remove'), { name });
      if (context.json) context.printJson(removed);
      else context.print(`${name} is removed; tasks go on until: mesozoo kill --user ${name}\n`);
      return exitCodes.ok;
    }),
  );
}

function addNatsConfig(user: Command, deps: CommandDeps): void {
  const command = user
    .command('nats-config')
    .description(
      'infra/nats.conf with all users and their passwords, for servers that "up" does not run',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  (umask 077; mesozoo user nats-config > new.conf) && cat new.conf > nats.conf && nats-server --signal reload',
    );
  addClusterOptions(command).action(async () =>
    runWithCluster(deps, command, async (context) => {
      const { ask, subjects, cluster } = context.connection;
      const logins: NatsLogin[] = [];
      for (const { name, isOperator } of await allUsers(context.connection)) {
        if (name === LOCAL_USER) continue;
        const { password } = await ask<UserReplies['password']>(
          subjects.user('password'),
          { name },
          { repeatable: true },
        );
        const permissions = userPermissions(cluster, name, isOperator);
        logins.push({ user: loginNameOf(name), password, permissions });
      }
      context.print(natsConfigForOthers(cluster, logins));
      return exitCodes.ok;
    }),
  );
}

/** So that the next line of a script can log in. Connecting tries again for as long as a reload takes. */
async function untilNatsTakes(
  context: Context,
  command: Command,
  name: string,
  password: string,
): Promise<void> {
  const { address } = await clusterOptionsOf(command, context.env);
  const credentials = { kind: 'user', user: loginNameOf(name), password } as const;
  try {
    await (await context.connect({ ...address, credentials })).close();
  } catch (error) {
    // The password is told whatever went wrong here: it is his by now.
    const isRefused = error instanceof MesozooError && error.code === 'AUTH_FAILED';
    if (isRefused)
      context.note(
        'NATS does not know this password yet: a server that "up" does not run learns it by "mesozoo user nats-config".',
      );
  }
}

async function allUsers({ ask, subjects }: Connection): Promise<readonly UserView[]> {
  const all: UserView[] = [];
  for (;;) {
    const page = await ask<UserReplies['list']>(
      subjects.user('list'),
      { limit: limits.listPage, after: all.at(-1)?.name },
      { repeatable: true },
    );
    all.push(...page.users);
    if (!page.more) return all;
  }
}

function usersTable(users: readonly UserView[]): string {
  return table<UserView>(
    [
      { title: 'USER', value: ({ name }) => name },
      { title: 'RUNS AS', value: ({ account }) => account ?? 'root' },
      { title: 'GROUPS', value: ({ groups }) => groups.join(',') || '-' },
      { title: 'MAY', value: ({ grants }) => rightsInWords(grants) },
    ],
    users,
  );
}
