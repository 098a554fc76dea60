/** `mesozoo volume create|ls|rm`: directories on an agent that outlive their tasks. */
import type { Command } from 'commander';
import type { VolumeReplies, VolumeView } from '../../../protocol/agents/volume-api.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { findAgent } from '../../core/agent-lookup.ts';
import { sizeMebibytes } from '../../core/arguments.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { mebibytes, table } from '../../format/table.ts';

export function addVolume(program: Command, deps: CommandDeps): void {
  const volume = program
    .command('volume')
    .description('directories on an agent that outlive their tasks')
    .addHelpText(
      'after',
      `
Examples:
  mesozoo volume create cache --size 10G
  mesozoo submit --volume cache -- sh -c 'date >> "$MESOZOO_VOLUME_CACHE/runs"'
  mesozoo volume ls
  mesozoo volume rm cache`,
    );
  addCreate(volume, deps);
  addList(volume, deps);
  addRemove(volume, deps);
}

function addCreate(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('create')
    .description('makes an empty one; tasks that name it run on its agent')
    .argument('<name>', 'letters, digits, ".", "_" and "-"')
    .option('--size <size>', 'a task that fills it further is ended (default: 1G)', sizeMebibytes)
    .option('--agent <agent>', 'where; without it on the one with the most disk free')
    .addHelpText('after', '\nExamples:\n  mesozoo volume create db --size 20G --agent agent-2');
  addClusterOptions(command).action(
    async (name: string, { size, agent }: { size?: number; agent?: string }) =>
      runWithCluster(deps, command, async (context) => {
        const { connection } = context;
        const request = {
          name,
          ...(size !== undefined && { sizeMiB: size }),
          ...(agent !== undefined && { agentId: (await findAgent(connection, agent)).agentId }),
        };
        const subject = connection.subjects.volume('create');
        const made = await connection.ask<VolumeView>(subject, request, { repeatable: true });
        if (context.json) context.printJson(made);
        else context.print(`${name}: ${mebibytes(made.sizeMiB)} on ${foreignText(made.agentId)}\n`);
        return exitCodes.ok;
      }),
  );
}

function addList(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('ls')
    .description('all volumes; those with a role are of frameworks')
    .addHelpText('after', '\nExamples:\n  mesozoo volume ls');
  addClusterOptions(command).action(async () =>
    runWithCluster(deps, command, async (context) => {
      const volumes = await allVolumes(context.connection);
      if (context.json) context.printJson(volumes);
      else if (volumes.length > 0) context.print(volumesTable(volumes));
      else context.print('There are no volumes: mesozoo volume create NAME makes one.\n');
      return exitCodes.ok;
    }),
  );
}

function addRemove(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('rm')
    .description('destroys one that no task needs, with all that is in it')
    .argument('<volume>', "its name (another's is NAME@USER), or its id")
    .addHelpText('after', '\nExamples:\n  mesozoo volume rm cache');
  addClusterOptions(command).action(async (name: string) =>
    runWithCluster(deps, command, async (context) => {
      const { ask, subjects } = context.connection;
      const gone = await ask<VolumeView>(
        subjects.volume('remove'),
        { name },
        { repeatable: false },
      );
      const later = gone.state === 'away' ? '; its files go when its agent is back' : '';
      if (context.json) context.printJson(gone);
      else context.print(`${foreignText(gone.name)} is destroyed${later}\n`);
      return exitCodes.ok;
    }),
  );
}

async function allVolumes({ ask, subjects }: Connection): Promise<readonly VolumeView[]> {
  const all: VolumeView[] = [];
  for (;;) {
    const page = await ask<VolumeReplies['list']>(
      subjects.volume('list'),
      { limit: limits.listPage, after: all.at(-1)?.id ?? '' },
      { repeatable: true },
    );
    all.push(...page.volumes);
    if (!page.more) return all;
  }
}

function volumesTable(volumes: readonly VolumeView[]): string {
  const hasUsers = volumes.some(({ owner }) => owner !== LOCAL_USER);
  return table<VolumeView>(
    [
      { title: 'NAME', value: ({ name }) => name },
      ...(hasUsers ? [{ title: 'USER', value: ({ owner }: VolumeView) => owner }] : []),
      { title: 'SIZE', value: ({ sizeMiB }) => mebibytes(sizeMiB) },
      { title: 'STATE', value: ({ state }) => state },
      { title: 'AGENT', value: ({ agentId }) => agentId },
      { title: 'ROLE', value: ({ role }) => role ?? '-' },
      { title: 'ID', value: ({ id }) => id },
    ],
    volumes,
  );
}
