/**
 * `mesozoo whoami`: prints the current user, or the credentials with which another client can log
 * in as that user.
 */

import { type Command, Option } from 'commander';
import { isVouched, type Login } from '#protocol/auth/logins.ts';
import { getInboxPrefix } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { addCredentials } from '#runtime/nats/login/servers.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { resolveClusterOptions } from '../../core/options.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatPairs } from '../../format/table.ts';
import { formatGrants } from './grant.ts';
import { printLoginVariables, readExternalAddress } from './login-variables.ts';

interface WhoamiOptions {
  readonly credentials?: boolean;
  readonly env?: boolean;
}

export function addWhoami(program: Command, deps: CommandDeps): void {
  const command = program
    .command('whoami')
    .description('show the current user and permissions')
    .option(
      '--credentials',
      'print the credentials for a NATS client or curl, including the password',
    )
    .addOption(
      new Option(
        '--env',
        'print a shell command that logs in as you on other hosts and in tasks there',
      ).conflicts('credentials'),
    )
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo whoami\n  mesozoo whoami --credentials\n  eval "$(ssh head mesozoo whoami --env)"',
    );
  setAction(deps, command, async (context, { credentials, env }: WhoamiOptions) => {
    const { address } = await resolveClusterOptions(command, context.env);
    if (env) await printVariables(context, address.url);
    else if (credentials)
      printCredentials(context, context.connection.membership?.url ?? address.url);
    else await printUser(context);
    return exitCodes.ok;
  });
}

async function printUser(context: Context): Promise<void> {
  const user = await context.connection.call('user.get', {});
  if (context.json) context.printJson(user);
  else {
    const groups = user.groups.length === 0 ? '' : `, groups: ${user.groups.join(', ')}`;
    const about = `runs as ${user.account ?? 'root'}${groups}, permissions: ${formatGrants(user.grants)}`;
    // As with whoami(1), stdout has only the name.
    context.print(`${sanitize(user.name)}\n`);
    context.report(sanitize(about));
  }
}

function printCredentials(context: Context, url: string): void {
  // `membership` is set on an agent-only host, which runs no NATS server. It has the address and
  // the CA of the cluster's servers.
  const { owner, subjects, membership } = context.connection;
  // There are no credentials to print, but a program still needs the address.
  if (context.json && context.connection.login === undefined) context.printJson({ url });
  const login = requireLogin(context.connection, url);
  const details = {
    ...login,
    url: addCredentials(url, { kind: 'user', ...login }),
    inboxPrefix: getInboxPrefix(owner, isVouched(login)),
    ca: membership?.ca,
  };
  if (context.json)
    context.printJson({ ...details, submitSubject: subjects.endpoint('task.submit') });
  else
    context.print(
      formatPairs([
        ['user', details.user],
        ['password', details.password],
        ['address', details.url],
        ...(membership ? [['CA', membership.ca] as const] : []),
        ['inbox prefix', details.inboxPrefix],
        ['subjects', `${subjects.endpoint('task.submit')}, ${subjects.taskEvents('*')}, …`],
      ]),
    );
}

async function printVariables(context: Context, url: string): Promise<void> {
  const login = requireLogin(context.connection, url);
  const outside = await readExternalAddress(context.connection);
  if (outside === undefined)
    context.report(
      `No other host has joined, so the address is the one that this command used: ${url}`,
    );
  printLoginVariables(context, outside ?? { url }, login);
}

function requireLogin({ login }: Connection, url: string): Login {
  if (login !== undefined) return login;
  throw new MesozooError(
    'NO_USER',
    `this command connected to ${url} without a password, so other clients need no credentials either, or those that "mesozoo context show" names`,
  );
}
