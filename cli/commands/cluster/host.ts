/** `mesozoo host ls|invite`: lists the hosts, and creates a join command for a new one. */

import { setTimeout as pause } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { HostReplies, HostView } from '#protocol/cluster/host-api.ts';
import { ignoreFailure, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import type { RequestOptions } from '#runtime/nats/client-connection.ts';
import { fetchConfiguration } from '#supervisor/coords/members.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, runWithCluster, setAction } from '../../core/run-command.ts';
import { listResourceColumns } from '../../format/agent-columns.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatTable } from '../../format/table.ts';

const ROTATION_POLL_MS = 300;
const ROTATION_POLLS_MAX = 100;
const PACKING_NOTICE_MS = 2_000;

const TRUST_PRICE = `Root on a host that is trusted with its accounts, and the account that runs mesozoo there, can act as any ordinary user
on all hosts. Operators, users with "docker", system accounts and the cluster's own account get no login there.`;

export function addHost(program: Command, deps: CommandDeps): void {
  const host = program
    .command('host')
    .description("list the cluster's hosts, or add one")
    .addHelpText('after', '\nExamples:\n  mesozoo host ls\n  mesozoo host invite');
  defineList(addClusterOptions(host).command('ls'), deps);
  defineInvite(host.command('invite'), deps);
}

function defineInvite(command: Command, deps: CommandDeps): void {
  const invite = addClusterOptions(command)
    .description('print the command that joins another host to the cluster')
    .option('--coord', 'also run a coord on the new host')
    .option('--master', 'also run a master on the new host')
    .option(
      '--address <address>',
      "address at which the new host reaches this one (default: this host's first address)",
    )
    .option('--trust-accounts', "let the host's accounts and jobs log in without a password")
    .option('--no-trust-accounts', 'withdraw that trust, and end the logins that the host has')
    .addOption(
      new Option('--host <name>', 'change the trust of a joined host, and invite none').conflicts([
        'coord',
        'master',
        'address',
      ]),
    )
    .addHelpText(
      'after',
      `
The join token is valid for one host and one hour. The new host runs an agent and may act only as that agent; with
--coord or --master it is fully trusted. Once a host has joined, every connection needs credentials.

${TRUST_PRICE}

Examples:
  mesozoo host invite
  mesozoo host invite --coord --master
  mesozoo host invite --trust-accounts
  mesozoo host invite --host gpu-1 --no-trust-accounts
  ssh gpu-1 "$(mesozoo host invite)"`,
    );
  invite.action((options: CallRequest<'host.invite'> & { readonly host?: string }) =>
    runWithCluster(deps, invite, async (context) => {
      const { coord, master, address, host, trustAccounts } = options;
      if (host !== undefined) return changeTrust(context, host, trustAccounts);
      if (trustAccounts === false)
        throw new MesozooError('BAD_ARGUMENT', '--no-trust-accounts needs --host NAME');
      await waitForRunningRotation(context);
      const request = { coord, master, address, ...(trustAccounts && { trustAccounts }) };
      const reply = await requestInvitation(context, request);
      if (trustAccounts)
        context.report(
          coord || master
            ? 'A host with a coord or master is trusted with everything.'
            : TRUST_PRICE,
        );
      if (reply.warning !== undefined) context.report(`mesozoo: ${sanitize(reply.warning)}`);
      if (context.json) context.printJson(reply);
      else {
        context.report('Run this command on the other host within an hour. It works only once:');
        context.print(`${reply.command}\n`);
      }
      return exitCodes.ok;
    }),
  );
}

/** Waits for as long as the inviting host says that it is packing. */
async function requestInvitation(context: Context, request: CallRequest<'host.invite'>) {
  const { connection } = context;
  const options = { deadlineMs: limits.inviteDeadlineMs + 1_000, isLongRunning: true };
  const notice = connection.ports.clock.after(PACKING_NOTICE_MS, () =>
    context.report(
      'Packing mesozoo and Node for the new host. The first time, this can take minutes.',
    ),
  );
  try {
    for (;;) {
      try {
        return await connection.call('host.invite', request, options);
      } catch (error) {
        if (!(error instanceof MesozooError) || error.missing !== 'package') throw error;
      }
    }
  } finally {
    notice.cancel();
  }
}

/**
 * The end of a rotation revokes all join tokens, and one runs in the background after a trusted host
 * has left, just when its replacement is invited. The wait is limited, because a host that is down
 * holds a rotation up.
 */
async function waitForRunningRotation(context: Context): Promise<void> {
  for (let polls = 0; ; polls++) {
    const { rotation } = await listHosts(context, polls === 0 ? {} : PATIENTLY);
    if (rotation === undefined || rotation.phase === 'complete') return;
    if (rotation.phase === 'prepared' || polls === ROTATION_POLLS_MAX) break;
    if (polls === 0) context.report('Waiting for the rotation of the secrets to end.');
    await pause(ROTATION_POLL_MS);
  }
  context.report('A rotation of the secrets is unfinished. Its end will revoke this join token.');
}

async function changeTrust(context: Context, name: string, trustAccounts: boolean | undefined) {
  if (trustAccounts === undefined)
    throw new MesozooError('BAD_ARGUMENT', '--host needs --trust-accounts or --no-trust-accounts');
  await context.connection.call('host.trust', { name, trustAccounts });
  context.report(
    trustAccounts ? TRUST_PRICE : 'Its logins end now. What was submitted from there goes on.',
  );
  const text = `${name} is ${trustAccounts ? '' : 'not '}trusted with its accounts.\n`;
  return printResult(context, { name, trustAccounts }, text);
}

function defineList(command: Command, deps: CommandDeps): void {
  command
    .description("list the cluster's hosts and what runs on them")
    .addHelpText('after', '\nExamples:\n  mesozoo host ls\n  mesozoo host ls --json');
  setAction(deps, command, printHosts);
}

/** For following a change of hosts, which may cause a failover and then restart NATS. */
export const PATIENTLY = { retryTimeoutMs: 60_000, isLongRunning: true } as const;

export function listHosts(
  { connection }: Context,
  options: RequestOptions = {},
): Promise<HostReplies['list']> {
  return connection.call('host.list', {}, options);
}

async function printHosts(context: Context): Promise<number> {
  const reply = await listHosts(context);
  const { hosts, invitations } = reply;
  if (reply.rotation !== undefined && reply.rotation.phase !== 'complete')
    context.report(
      `a rotation of the secrets is unfinished (${reply.rotation.phase}): run "mesozoo rotate"`,
    );
  if (context.json) context.printJson(reply);
  else {
    const observers = hosts.length > 1 ? await listObservers(context) : [];
    context.print(formatHosts(hosts, observers));
    if (hosts.length <= 1)
      context.report('The cluster has one host. Add more with "mesozoo host invite".');
    if (invitations > 0) context.report(`Unused join tokens: ${invitations}`);
    for (const warning of findHostWarnings(hosts, observers)) context.report(warning);
  }
  return exitCodes.ok;
}

/** The hosts are listed also if the configuration cannot be read. */
async function listObservers({ connection }: Context): Promise<number[]> {
  const members = (await fetchConfiguration(connection).catch(ignoreFailure)) ?? [];
  return members.filter(({ votes }) => !votes).map(({ number }) => number);
}

export function formatHosts(hosts: readonly HostView[], observers: readonly number[] = []): string {
  const formatCoord = (coord: number) => (observers.includes(coord) ? `${coord}(observer)` : coord);
  const accounts = {
    title: 'ACCOUNTS',
    value: (host: HostView) => (host.trustAccounts ? 'trusted' : undefined),
  };
  return formatTable<HostView>(
    [
      { title: 'HOST', value: ({ name }) => name },
      { title: 'ADDRESS', value: ({ address }) => address },
      // `condition` is the more precise one. A supervisor's reply has it only once the leading
      // master has added it.
      { title: 'STATE', value: ({ state, condition }) => condition ?? state },
      { title: 'COORDS', value: ({ coords }) => coords.map(formatCoord).join(',') || undefined },
      { title: 'MASTERS', align: 'right', value: ({ masters }) => masters || undefined },
      ...listResourceColumns(hosts),
      { title: 'TASKS', align: 'right', value: ({ tasks }) => tasks },
      // Only `host.list` has this field.
      ...(hosts.some((host) => host.trustAccounts) ? [accounts] : []),
      {
        title: 'AGENTS',
        value: ({ agents }) => agents.map(getAgentName).join(',') || undefined,
      },
    ],
    hosts,
  );
}

/**
 * Warns about hosts that cannot leave and, once coords or masters are spread over several hosts,
 * about single points of failure.
 */
export function findHostWarnings(
  hosts: readonly HostView[],
  observers: readonly number[] = [],
): string[] {
  const countVotes = ({ coords }: HostView) =>
    coords.filter((coord) => !observers.includes(coord)).length;
  const sum = (of: (host: HostView) => number) =>
    hosts.reduce((total, host) => total + of(host), 0);
  const [votes, masters] = [sum(countVotes), sum((each) => each.masters)];
  const isSpread = sum((each) => Math.min(1, each.coords.length + each.masters)) > 1;
  return hosts.flatMap((host) => {
    const { name, problem } = host;
    const lost =
      2 * countVotes(host) >= votes
        ? 'no majority of coords is left; three hosts with --coord tolerate the loss of any one'
        : host.masters === masters && 'no master is left: mesozoo host invite --master';
    return [
      ...(problem === undefined ? [] : [`${name} cannot leave yet: ${problem}`]),
      ...(isSpread && lost ? [`Without ${name} ${lost}.`] : []),
    ];
  });
}
