/** `mesozoo whoami`: as whom commands ask, and what another client needs to ask as the same. */
import { type Command, Option } from 'commander';
import type { Login } from '../../../protocol/auth/logins.ts';
import { inboxPrefixOf } from '../../../protocol/auth/owners.ts';
import type { UserReplies } from '../../../protocol/auth/user-api.ts';
import type { MachineReplies } from '../../../protocol/cluster/machine-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { authorityWord } from '../../../runtime/net/tls/authority-word.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions, clusterOptionsOf } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { pairs } from '../../format/table.ts';
import { rightsInWords } from './grant.ts';

interface WhoamiOptions {
  readonly credentials?: boolean;
  readonly env?: boolean;
}

export function addWhoami(program: Command, deps: CommandDeps): void {
  const command = program
    .command('whoami')
    .description('as which user commands ask, and what that one may do')
    .option('--credentials', 'what a NATS client or curl needs, with the password')
    .addOption(
      new Option(
        '--env',
        'a line for the shell, by which commands on other machines and in tasks there ask as you',
      ).conflicts('credentials'),
    )
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo whoami\n  mesozoo whoami --credentials\n  eval "$(ssh head mesozoo whoami --env)"',
    );
  addClusterOptions(command).action(async ({ credentials, env }: WhoamiOptions) =>
    runWithCluster(deps, command, async (context) => {
      const { address } = await clusterOptionsOf(command, context.env);
      if (env) await tellVariables(context, address.url);
      else if (credentials) tellCredentials(context, address.url);
      else await tellUser(context);
      return exitCodes.ok;
    }),
  );
}

async function tellUser(context: Context): Promise<void> {
  const { ask, subjects } = context.connection;
  const user = await ask<UserReplies['get']>(subjects.user('get'), {}, { repeatable: true });
  if (context.json) context.printJson(user);
  else {
    const groups = user.groups.length === 0 ? '' : `, is in ${user.groups.join(', ')}`;
    const about = `runs as ${user.account ?? 'root'}${groups}, may ${rightsInWords(user.grants)}`;
    // The name alone is the result, as that of whoami(1) is.
    context.print(`${foreignText(user.name)}\n`);
    context.note(foreignText(about));
  }
}

function tellCredentials(context: Context, url: string): void {
  const { owner, subjects } = context.connection;
  const login = loginOf(context.connection, url);
  const told = { ...login, url: withLogin(url, login), inboxPrefix: inboxPrefixOf(owner) };
  if (context.json) context.printJson({ ...told, submitSubject: subjects.task('submit') });
  else
    context.print(
      pairs([
        ['user', told.user],
        ['password', told.password],
        ['address', told.url],
        ['inbox prefix', told.inboxPrefix],
        ['subjects', `${subjects.task('submit')}, ${subjects.taskEvents('*')}, …`],
      ]),
    );
}

async function tellVariables(context: Context, url: string): Promise<void> {
  const login = loginOf(context.connection, url);
  const outside = await outsideOf(context.connection);
  if (outside === undefined)
    context.note(`No other machine has joined, so this is the address that you have used: ${url}`);
  const variables = {
    MESOZOO_NATS: withLogin(outside?.url ?? url, login),
    ...(outside && { MESOZOO_CA: authorityWord(outside.authority) }),
  };
  const words = Object.entries(variables).map(
    ([name, value]) => `${name}='${value.replaceAll("'", '%27')}'`,
  );
  if (context.json) context.printJson(variables);
  else context.print(`export ${words.join(' ')}\n`);
}

async function outsideOf({ ask, subjects }: Connection) {
  try {
    const how = { repeatable: true, patienceMs: 2_000 };
    return (await ask<MachineReplies['list']>(subjects.machine('list'), {}, how)).outside;
  } catch (error) {
    // In containers, and with somebody else's NATS, no supervisor keeps machines.
    if (error instanceof MesozooError && error.definite) return undefined;
    throw error;
  }
}

function loginOf({ login }: Connection, url: string): Login {
  if (login !== undefined) return login;
  throw new MesozooError(
    'NO_USER',
    `this command has connected to ${url} without a password: another client does the same`,
  );
}

function withLogin(url: string, { user, password }: Login): string {
  const credentials = `${encodeURIComponent(user)}:${encodeURIComponent(password)}@`;
  return url
    .split(',')
    .map((server) => server.replace(/^(\w+:\/\/)?/, (scheme) => scheme + credentials))
    .join(',');
}
