/** `mesozoo user add|rm|ls|password|login|nats-config`: manages the users of the cluster. */
import { readFileSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { isVouched, toLoginName } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { UserView } from '#protocol/auth/user-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { formatStandaloneNatsConfig, type NatsLogin } from '#protocol/nats/nats-config.ts';
import { userPermissions } from '#protocol/nats/permissions.ts';
import { decodePem } from '#runtime/basics/user-text.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { isLoopback } from '#supervisor/hosts/model/ports.ts';
import { collectList } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { resolveClusterOptions } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatTable } from '../../format/table.ts';
import { formatGrants } from './grant.ts';
import {
  type ExternalAddress,
  printLoginVariables,
  readExternalAddress,
} from './login-variables.ts';

export function addUser(program: Command, deps: CommandDeps): void {
  const user = program
    .command('user')
    .description('manage users and their passwords')
    .addHelpText(
      'after',
      `
"local" is the account that started the cluster. It always exists and has all permissions.

Examples:
  mesozoo user add ada --group lab
  mesozoo user ls
  mesozoo user password ada --renew
  mesozoo user login ci
  mesozoo user rm ada`,
    );
  addAdd(user, deps);
  addList(user, deps);
  addPassword(user, deps);
  addLogin(user, deps);
  addRemove(user, deps);
  addNatsConfig(user, deps);
}

function addAdd(user: Command, deps: CommandDeps): void {
  const command = user
    .command('add')
    .description("add a user, or change an existing user's account and groups")
    .argument('<name>', 'letters, digits, ".", "_", "@", "$" and "-"')
    .option(
      '--account <name>',
      "Unix account that the user's tasks run as (default: the user name)",
    )
    .option('--group <names>', "set the user's groups (comma-separated or repeated)", collectList)
    .option('--no-group', 'remove the user from all groups')
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo user add ada\n  mesozoo user add ci --account builder --group lab,robots',
    );
  setAction(
    deps,
    command,
    async (
      context,
      name: string,
      { account, group }: { account?: string; group?: string[] | false },
    ) => {
      const request = { name, account, groups: group === false ? [] : group };
      // The reply has a password only if the user is new.
      const added = await context.connection.call('user.add', request);
      if (added.password !== undefined)
        await waitUntilNatsAccepts(context, command, name, added.password);
      if (context.json) context.printJson(added);
      else {
        context.print(formatUsersTable([added]));
        if (added.password !== undefined) {
          context.print(`\nPassword, for NATS and HTTP: ${sanitize(added.password)}\n`);
          context.report(formatAccountNotice(sanitize(added.account ?? name)));
        }
        if (toLoginName(name) !== name)
          context.report(
            `The login "${name}" is reserved for the cluster, so this user logs in as "${toLoginName(name)}".`,
          );
      }
      return exitCodes.ok;
    },
  );
}

function formatAccountNotice(account: string): string {
  return `Tasks run as the account "${account}", which must exist on the agents' hosts.`;
}

function addList(user: Command, deps: CommandDeps): void {
  const command = user
    .command('ls')
    .description('list users and their permissions')
    .addHelpText('after', '\nExamples:\n  mesozoo user ls');
  setAction(deps, command, async (context) => {
    const users = await listUsers(context.connection);
    return printResult(context, users, formatUsersTable(users));
  });
}

function addPassword(user: Command, deps: CommandDeps): void {
  const command = user
    .command('password')
    .description('print the password for NATS clients and HTTP')
    .argument('[user]', 'another user (operators only)')
    .option('--renew', 'generate a new password and invalidate the old one')
    .addOption(
      new Option('--next', 'print LOGIN:PASSWORD that outlasts the prepared rotation').conflicts(
        'renew',
      ),
    )
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo user password\n  mesozoo user password ada --renew',
    );
  setAction(
    deps,
    command,
    async (
      context,
      name: string | undefined,
      { renew, next }: { renew?: boolean; next?: boolean },
    ) => {
      const reply = await fetchPassword(context.connection, { name, renew });
      if (renew) await waitUntilNatsAccepts(context, command, reply.name, reply.password);
      if (next && reply.next === undefined)
        throw new MesozooError(
          'BAD_REQUEST',
          '--next: no rotation is prepared; an operator begins one with "mesozoo rotate --prepare"',
        );
      const text = next ? `${reply.next!.user}:${reply.next!.password}` : reply.password;
      printResult(context, reply, `${sanitize(text)}\n`);
      if (reply.next && !next)
        context.report(
          'A rotation is prepared, which will end this password. Use --next for a login that outlasts it.',
        );
      return exitCodes.ok;
    },
  );
}

function addLogin(user: Command, deps: CommandDeps): void {
  const command = user
    .command('login')
    .description("print a user's whole login for another machine, such as a CI pipeline")
    .argument('<user>', 'yourself, or for operators any user')
    .addHelpText(
      'after',
      `
The output sets the addresses of all servers, their CA, and the user's name and password. Keep it secret. It is valid
until the password is renewed or the cluster's secrets are rotated.

Examples:
  (umask 077; mesozoo user login ci > login.sh)
  eval "$(ssh head mesozoo user login ci)"`,
    );
  setAction(deps, command, async (context, name: string) => {
    const { password, next } = await fetchPassword(context.connection, { name });
    const address = await findAddressForOtherMachines(context, command);
    // While a rotation is prepared, `next` is valid both before and after it.
    printLoginVariables(context, address, next ?? { user: toLoginName(name), password });
    return exitCodes.ok;
  });
}

/** Throws BAD_REQUEST if only loopback addresses are known. */
async function findAddressForOtherMachines(
  context: Context,
  command: Command,
): Promise<ExternalAddress> {
  const outside = await readExternalAddress(context.connection);
  // On the user's own NATS servers, the only address that we know is the one that we have used.
  const { url, tls } = (await resolveClusterOptions(command, context.env)).address;
  const found = outside ?? {
    url,
    authority: tls?.ca ? decodePem(readFileSync(tls.ca), tls.ca) : tls?.caPem,
  };
  const hosts = found.url.split(',').map((one) => one.replace(/^\w+:\/\/|[[\]]|:\d+$/g, ''));
  if (!hosts.every(isLoopback)) return found;
  throw new MesozooError(
    'BAD_REQUEST',
    `no other machine can log in, because the cluster listens only on loopback (${found.url}). It opens a port when a second host joins: see "mesozoo host invite". Until then, run commands on this host, for example through ssh. If you run your own NATS servers, give their public address with --nats`,
  );
}

/** Rejects with NOT_ALLOWED or NO_USER. */
async function fetchPassword(
  { login, call }: Connection,
  request: { name: string | undefined; renew?: boolean | undefined },
) {
  // An agent-only host has vouched for this login, which may not ask for passwords. NATS would
  // refuse the request too, but without saying where to run the command.
  if (isVouched(login))
    throw new MesozooError(
      'NOT_ALLOWED',
      'an agent-only host gets no passwords: run this command on a host with a coord or master',
    );
  return call('user.password', request);
}

function addRemove(user: Command, deps: CommandDeps): void {
  const command = user
    .command('rm')
    .description('remove a user and all permissions; submitted tasks keep running')
    .argument('<user>')
    .addHelpText('after', '\nExamples:\n  mesozoo user rm ada && mesozoo kill --user ada');
  setAction(deps, command, async (context, name: string) => {
    const removed = await context.connection.call('user.remove', { name });
    const text = `Removed ${name}. To stop the user's tasks, run: mesozoo kill --user ${name}\n`;
    return printResult(context, removed, text);
  });
}

function addNatsConfig(user: Command, deps: CommandDeps): void {
  const command = user
    .command('nats-config')
    .description(
      'print infra/nats.conf with all users and passwords, for NATS servers that "up" does not manage',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  (umask 077; mesozoo user nats-config > new.conf) && cat new.conf > nats.conf && nats-server --signal reload',
    );
  setAction(deps, command, async (context) => {
    const { call, cluster } = context.connection;
    const logins: NatsLogin[] = [];
    for (const { name, isOperator } of await listUsers(context.connection)) {
      if (name === LOCAL_USER) continue;
      const { password } = await call('user.password', { name });
      const permissions = userPermissions(cluster, name, isOperator);
      logins.push({ user: toLoginName(name), password, permissions });
    }
    context.print(formatStandaloneNatsConfig(cluster, logins));
    return exitCodes.ok;
  });
}

/**
 * Waits until NATS accepts the password, so that the next line of a script can log in. `connect`
 * retries while NATS reloads.
 */
async function waitUntilNatsAccepts(
  context: Context,
  command: Command,
  name: string,
  password: string,
): Promise<void> {
  const { address } = await resolveClusterOptions(command, context.env);
  const credentials = { kind: 'user', user: toLoginName(name), password } as const;
  try {
    await (await context.connect({ ...address, credentials })).close();
  } catch (error) {
    // Never fail here: the password is already set and must be printed.
    const isRejected = error instanceof MesozooError && error.code === 'AUTH_FAILED';
    if (isRejected)
      context.report(
        'NATS does not accept this password yet. If "up" does not manage your NATS server, update its configuration with "mesozoo user nats-config".',
      );
  }
}

async function listUsers(connection: Connection): Promise<readonly UserView[]> {
  return (await readAllPages(connection, 'user.list', { limit: limits.listPage })).users;
}

function formatUsersTable(users: readonly UserView[]): string {
  return formatTable<UserView>(
    [
      { title: 'USER', value: ({ name }) => name },
      // Only `local` can lack an account, and does so if its account is root.
      { title: 'RUNS AS', value: ({ account }) => account ?? 'root' },
      { title: 'GROUPS', value: ({ groups }) => groups.join(',') || '-' },
      { title: 'PERMISSIONS', value: ({ grants }) => formatGrants(grants) },
    ],
    users,
  );
}
