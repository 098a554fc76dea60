/** `mesozoo grant` and `mesozoo revoke`: manage the permissions of users and groups. */
import type { Command } from 'commander';
import type { Grant } from '#protocol/auth/user-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatTable } from '../../format/table.ts';

const GRANTEE_HELP = 'a user, @GROUP, or @everybody';
const PERMISSION_HELP = 'submit, manage, docker, route, exceed-share or operate';
const ROLE_OPTION = [
  '--role <role>',
  'limit it to this role and its sub-roles (default: all roles)',
] as const;

export function addGrant(program: Command, deps: CommandDeps): void {
  const command = program
    .command('grant')
    .description('grant a permission to a user or group, or list all grants')
    .argument('[user]', GRANTEE_HELP)
    .argument('[permission]', PERMISSION_HELP)
    .option(...ROLE_OPTION)
    .addHelpText(
      'after',
      `
Permissions:
  submit        run one's own tasks, schedules and frameworks; initially granted to everybody
  manage        see and control other users' tasks
  docker        run images; like the group docker, this amounts to root on the agents
  route         choose a service's own Traefik rule or priority
  exceed-share  have more than half of the cluster's schedules, services, live tasks and so on
  operate       everything, including roles, agents, hosts and users

Examples:
  mesozoo grant
  mesozoo grant ada operate
  mesozoo revoke @everybody submit && mesozoo grant @lab submit --role lab
  mesozoo grant bob manage --role lab/teaching`,
    );
  addClusterOptions(command).action(
    async (
      to: string | undefined,
      right: Grant['right'] | undefined,
      { role }: { role?: string },
    ) => {
      if (right === undefined && (to ?? role) !== undefined)
        throw new MesozooError(
          'BAD_ARGUMENT',
          `specify ${GRANTEE_HELP}, and a permission: ${PERMISSION_HELP}`,
        );
      await runWithCluster(deps, command, (context) =>
        to === undefined || right === undefined
          ? listGrants(context)
          : changeGrant(context, 'grant', { to, right, role }),
      );
    },
  );
}

export function addRevoke(program: Command, deps: CommandDeps): void {
  const command = program
    .command('revoke')
    .description('revoke a grant; submitted tasks keep running')
    .argument('<user>', GRANTEE_HELP)
    .argument('<permission>', PERMISSION_HELP)
    .option(...ROLE_OPTION)
    .addHelpText('after', '\nExamples:\n  mesozoo revoke bob manage --role lab/teaching');
  setAction(
    deps,
    command,
    (context, to: string, right: Grant['right'], { role }: { role?: string }) =>
      changeGrant(context, 'revoke', { to, right, role }),
  );
}

/** Formats grants as `submit, manage in lab`. */
export function formatGrants(grants: readonly Grant[]): string {
  if (grants.some(({ right }) => right === 'operate')) return 'operate';
  const words = grants.map(({ right, role }) =>
    role === undefined ? right : `${right} in ${role}`,
  );
  return [...new Set(words)].join(', ') || 'read-only';
}

async function changeGrant(
  context: Context,
  action: 'grant' | 'revoke',
  grant: CallRequest<'user.grant'>,
): Promise<number> {
  const reply = await context.connection.call(`user.${action}`, grant);
  if (context.json) context.printJson(reply);
  else {
    const summary = `${action === 'grant' ? 'Granted to' : 'Revoked from'} ${reply.to}`;
    context.print(`${sanitize(`${summary}: ${formatGrants([reply])}`)}\n`);
    for (const report of reply.notes) context.report(sanitize(report));
  }
  return exitCodes.ok;
}

async function listGrants(context: Context): Promise<number> {
  const { grants } = await context.connection.call('user.grants', {});
  if (context.json) context.printJson(grants);
  else if (grants.length > 0) context.print(formatGrantsTable(grants));
  else context.print('There are no grants: only "local" may submit.\n');
  return exitCodes.ok;
}

function formatGrantsTable(grants: readonly Grant[]): string {
  return formatTable<Grant>(
    [
      { title: 'TO', value: ({ to }) => to },
      { title: 'PERMISSION', value: ({ right }) => right },
      { title: 'ROLE', value: ({ role }) => role ?? 'all' },
    ],
    grants,
  );
}
