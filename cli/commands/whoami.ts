/** `mesozoo whoami`: as whom commands ask, and what another client needs to ask as the same. */
import type { Command } from 'commander';
import { MesozooError } from '../../protocol/errors.ts';
import type { Login } from '../../protocol/logins.ts';
import { inboxPrefixOf } from '../../protocol/owners.ts';
import type { UserReplies } from '../../protocol/user-api.ts';
import type { Context } from '../context.ts';
import { exitCodes } from '../exit-codes.ts';
import { foreignText } from '../foreign-text.ts';
import { addClusterOptions, clusterOptionsOf } from '../options.ts';
import { type CommandParts, runWithCluster } from '../run-command.ts';
import { pairs } from '../table.ts';
import { rightsInWords } from './grant.ts';

export function addWhoami(program: Command, parts: CommandParts): void {
  const command = program
    .command('whoami')
    .description('as which user commands ask, and what that one may do')
    .option('--credentials', 'what a NATS client, curl or another machine needs, with the password')
    .addHelpText('after', '\nExamples:\n  mesozoo whoami\n  mesozoo whoami --credentials');
  addClusterOptions(command).action(async ({ credentials }: { credentials?: boolean }) =>
    runWithCluster(parts, command, async (context) => {
      if (!credentials) await tellUser(context);
      else {
        const { address } = await clusterOptionsOf(command, context.env);
        tellCredentials(context, address.url);
      }
      return exitCodes.ok;
    }),
  );
}

async function tellUser(context: Context): Promise<void> {
  const { ask, subjects } = context.connection;
  const user = await ask<UserReplies['get']>(subjects.user('get'), {}, { repeatable: true });
  if (context.json) return context.printJson(user);
  const groups = user.groups.length === 0 ? '' : `, is in ${user.groups.join(', ')}`;
  const about = `runs as ${user.account ?? 'root'}${groups}, may ${rightsInWords(user.grants)}`;
  // The name alone is the result, as that of whoami(1) is.
  context.print(`${foreignText(user.name)}\n`);
  context.note(foreignText(about));
}

function tellCredentials(context: Context, url: string): void {
  const { login, owner, subjects } = context.connection;
  if (login === undefined)
    throw new MesozooError(
      'NO_USER',
      `this command has connected to ${url} without a password: another client does the same`,
    );
  const told = {
    ...login,
    url: withLogin(url, login),
    inboxPrefix: inboxPrefixOf(owner),
    subjects: subjects.requests().replace(/\*\.\*$/, '>'),
  };
  if (context.json) context.printJson(told);
  else
    context.print(
      pairs([
        ['user', told.user],
        ['password', told.password],
        ['MESOZOO_NATS', told.url],
        ['inbox prefix', told.inboxPrefix],
        ['subjects', `${subjects.task('submit')}, ${subjects.taskEvents('*')}, …`],
      ]),
    );
}

function withLogin(url: string, { user, password }: Login): string {
  const credentials = `${encodeURIComponent(user)}:${encodeURIComponent(password)}@`;
  return url
    .split(',')
    .map((server) => server.replace(/^(\w+:\/\/)?/, (scheme) => scheme + credentials))
    .join(',');
}
