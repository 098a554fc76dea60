/**
 * `mesozoo coord …`: lists the coords and changes the quorum's membership while the cluster runs.
 */

import { type Command, InvalidArgumentError } from 'commander';
import { findQuorumProblems } from '#protocol/cluster/health.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { NatsAddress } from '#runtime/nats/login/address.ts';
import { readClientAddress, readExternalNats } from '#supervisor/config/external-nats.ts';
import { resolveDataDirectory } from '#supervisor/config/options.ts';
import {
  addLocalCoord,
  addServer,
  type MembershipChange,
  removeCoord,
} from '#supervisor/coords/change.ts';
import { findLocalCluster, type LocalCluster } from '#supervisor/coords/local.ts';
import { type CoordStatus, fetchCoordStatuses, queryCoords } from '#supervisor/coords/members.ts';
import { assertRoomForVoter } from '#supervisor/hosts/local-coords.ts';
import { assertOneCluster } from '#supervisor/nats/other-clusters.ts';
import { DEFAULT_URL } from '../../core/config/address.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import {
  addClusterOptions,
  DATA_OPTION,
  getOption,
  resolveClusterOptions,
} from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { formatTable } from '../../format/table.ts';

/** Long enough for a leader election. */
const TIMEOUT_MS = 3_000;

export function addCoord(program: Command, deps: CommandDeps): void {
  const coord = program
    .command('coord')
    .description('list, add and remove coords')
    .addHelpText(
      'after',
      `
For a cluster that "mesozoo up" runs on this host (found by its data directory), these commands also start and stop the
coord processes, and the next "mesozoo up" starts the new set. For other clusters they change only the membership.

Examples:
  mesozoo coord
  mesozoo coord add
  mesozoo coord remove 2
  mesozoo coord add --server "server.4=coord-4:2888:3888;coord-4:2181"`,
    );
  const withOptions = (command: Command) => addClusterOptions(command).option(...DATA_OPTION);
  const run = async (
    command: Command,
    act: (context: Context, local: LocalCluster | undefined) => Promise<number>,
  ) => {
    const local = await resolveLocalCluster(command, deps);
    const platform =
      local === undefined
        ? deps.platform
        : withAddress(deps.platform, readClientAddress(local.data, local.natsUrl));
    return runWithCluster({ ...deps, platform }, command, (context) => act(context, local));
  };
  const runChange: typeof run = (command, act) =>
    run(command, async (context, local) => {
      const { ports, subjects } = context.connection;
      // On an external NATS server, two clusters may share an account by mistake, and either could
      // receive this change. A supervisor's own NATS server has no second cluster.
      if (local === undefined || readExternalNats(local.data, local.natsUrl) !== undefined)
        await assertOneCluster(ports.transport, subjects, local?.data.readCluster()?.clusterId);
      return act(context, local);
    });

  withOptions(coord).action(async () => run(coord, listCoords));
  const add = withOptions(
    coord.command('add').description('start a new coord and add it to the quorum'),
  )
    .option(
      '--server <server>',
      "add a coord that is already running, in ZooKeeper's server syntax",
    )
    .option('--observer', 'add an observer, which replicates and serves clients but does not vote')
    .addHelpText(
      'after',
      '\nExamples:\n  mesozoo coord add\n  mesozoo coord add --observer\n  mesozoo coord add --data ~/five\n' +
        '  mesozoo coord add --server "server.4=coord-4:2888:3888;coord-4:2181"',
    );
  add.action(async ({ server, observer }: { server?: string; observer?: boolean }) =>
    runChange(add, async (context, local) => {
      if (server !== undefined && observer === true)
        throw new MesozooError(
          'BAD_ARGUMENT',
          '--observer cannot be combined with --server; write server.N=HOST:PORT:PORT:observer;HOST:PORT',
        );
      if (server !== undefined)
        return printChange(context, await addServer(context.connection, server), 'joined');
      if (local === undefined) throw noSupervisorError(add);
      if (observer !== true) await assertRoomForVoter(context.connection, local.data);
      return printChange(
        context,
        await addLocalCoord(
          context.connection,
          local,
          observer === true ? 'observer' : 'participant',
          (text) => context.report(text),
        ),
        'joined',
      );
    }),
  );
  const remove = withOptions(
    coord.command('remove').description('remove a coord from the quorum and stop it'),
  )
    .argument('<coord>', 'coord number', parseCoordNumber)
    .addHelpText('after', '\nExamples:\n  mesozoo coord remove 2');
  remove.action(async (number: number) =>
    runChange(remove, async (context, local) =>
      printChange(context, await removeCoord(context.connection, number, local), 'left'),
    ),
  );
}

/**
 * Returns undefined if no supervisor runs in the data directory, or the command is for another
 * cluster.
 */
async function resolveLocalCluster(
  command: Command,
  { platform }: CommandDeps,
): Promise<LocalCluster | undefined> {
  const data = resolveDataDirectory({ data: getDataOption(command) });
  const { address, source } = await resolveClusterOptions(command, platform.env);
  const local = findLocalCluster(data);
  // The local cluster is left alone if the options name another one.
  return address.url === (source === 'default' ? DEFAULT_URL : local?.natsUrl) ? local : undefined;
}

function getDataOption(command: Command): string | undefined {
  return getOption(command, 'data') as string | undefined;
}

/** Redirects connections to the local supervisor's NATS server, which may have a port offset. */
function withAddress(platform: CommandDeps['platform'], local: NatsAddress) {
  return {
    ...platform,
    connect: (...[address, ...rest]: Parameters<typeof platform.connect>) =>
      platform.connect({ ...local, ...address, url: local.url }, ...rest),
  };
}

function noSupervisorError(command: Command): MesozooError {
  const { path } = resolveDataDirectory({ data: getDataOption(command) });
  return new MesozooError(
    'BAD_REQUEST',
    `no supervisor is running from ${path}, so no coord can be started: specify its directory with --data DIR, or ` +
      'start the coord yourself and add it with --server "server.N=HOST:2888:3888;HOST:2181"',
  );
}

function parseCoordNumber(text: string): number {
  if (!/^\d{1,3}$/.test(text) || Number(text) < 1 || Number(text) > 255)
    throw new InvalidArgumentError('Expected the number of a coord, from 1 to 255.');
  return Number(text);
}

function printChange(
  context: Context,
  changed: MembershipChange,
  change: 'joined' | 'left',
): number {
  if (context.json) context.printJson(changed);
  else {
    // The list is empty until all members have announced their addresses.
    const members = changed.members.length === 0 ? '' : `; members: ${changed.members.join(', ')}`;
    context.print(`coord ${changed.coord} has ${change}${members}\n`);
  }
  return exitCodes.ok;
}

async function listCoords(context: Context): Promise<number> {
  const { coords, hasLeadingMaster } = await fetchCoordStatuses(
    context.connection,
    TIMEOUT_MS,
  ).catch(async (error: unknown) => {
    if (!(error instanceof MesozooError && ['UNAVAILABLE', 'TIMEOUT'].includes(error.code)))
      throw error;
    // The list of members is in the tree, which cannot be read without a quorum. The coords still
    // answer a direct query, so we report what they say instead of a bare timeout.
    const [problem] = findQuorumProblems(await queryCoords(context.connection, 0), false);
    throw new MesozooError('UNAVAILABLE', formatProblem(problem!), { cause: error });
  });
  if (context.json) context.printJson(coords);
  else
    context.print(
      formatTable<CoordStatus>(
        [
          { title: 'COORD', value: ({ number }) => number },
          { title: 'ROLE', value: ({ role }) => role },
          { title: 'ZOOKEEPER CLIENTS', value: ({ clients }) => clients },
          { title: 'SLOT', align: 'right', value: ({ slot }) => slot },
          { title: 'BEHIND', align: 'right', value: ({ lag }) => lag },
        ],
        coords,
      ),
    );
  if (!hasLeadingMaster)
    context.report("mesozoo: there is no leading master, so the coords' roles are unknown");
  return exitCodes.ok;
}
