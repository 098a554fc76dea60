/**
 * `mesozoo volume create|ls|grow|move|fill|accept|rm`: manages persistent volumes, which are directories on an agent that
 * outlive tasks.
 */

import type { Command } from 'commander';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { formatVolumeSize, UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { findAgent } from '../../core/agent-lookup.ts';
import { parseSizeOption } from '../../core/arguments.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatDeletion, formatVolumesTable } from '../../format/volumes.ts';
import { listVolumes } from '../../services/volumes.ts';
import { runSession } from '../../tasks/attached/session.ts';
import { reportTaskEnd, taskToExitCode } from '../../tasks/task-end.ts';
import { addMove } from './volume-move.ts';

const VOLUME_ARGUMENT = "volume name (NAME@USER for another user's) or id";

export function addVolume(program: Command, deps: CommandDeps): void {
  const volume = program
    .command('volume')
    .description('manage persistent volumes on agents')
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
  addGrow(volume, deps);
  addFill(volume, deps);
  addMove(volume, deps, VOLUME_ARGUMENT);
  addAccept(volume, deps);
  addRemove(volume, deps);
}

function addCreate(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('create')
    .description('create an empty volume; tasks that use it run on its agent')
    .argument('<name>', 'letters, digits, ".", "_" and "-"; NAME@USER for another user')
    .option(
      '--size <size>',
      'size limit, or unlimited; a task that exceeds it is killed (default: 1G)',
      (text: string) => (text === 'unlimited' ? UNLIMITED_SIZE : parseSizeOption(text)),
    )
    .option('--agent <agent>', 'agent to create it on (default: the one with the most free disk)')
    .option('--application <name>', 'application that may use it as its own')
    .addHelpText('after', '\nExamples:\n  mesozoo volume create db --size 20G --agent agent-2');
  setAction(
    deps,
    command,
    async (
      context,
      name: string,
      { size, agent, application }: { size?: number; agent?: string; application?: string },
    ) => {
      const { connection } = context;
      const request = {
        ...(name.includes('@') ? parseQualifiedName(name) : { name }),
        application,
        ...(size !== undefined && { sizeMiB: size }),
        ...(agent !== undefined && { agentId: (await findAgent(connection, agent)).agentId }),
      };
      const created = await connection.call('volume.create', request);
      return printResult(context, created, `${formatPlace(created)}\n`);
    },
  );
}

function addList(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('ls')
    .description('list volumes; those with a role belong to frameworks')
    .addHelpText('after', '\nExamples:\n  mesozoo volume ls');
  setAction(deps, command, async (context) => {
    const volumes = await listVolumes(context);
    const none = 'There are no volumes. Create one with: mesozoo volume create NAME\n';
    return printResult(context, volumes, volumes.length > 0 ? formatVolumesTable(volumes) : none);
  });
}

function addGrow(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('grow')
    .description('increase the size of a volume, also while tasks use it')
    .argument('<volume>', VOLUME_ARGUMENT)
    .requiredOption('--size <size>', 'the new size', parseSizeOption)
    .addHelpText('after', '\nExamples:\n  mesozoo volume grow cache --size 20G');
  setAction(deps, command, async (context, name: string, { size }: { size: number }) => {
    const grown = await context.connection.call('volume.grow', { name, sizeMiB: size });
    return printResult(context, grown, `${formatPlace(grown)}\n`);
  });
}

function addFill(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('fill')
    .description('unpack a tar archive from stdin into the replacement of a lost volume')
    .argument('<volume>', "volume name (NAME@USER for another user's)")
    .addHelpText(
      'after',
      `
tar runs as the volume's service does, with its account, image and user, so that the service can use the files.

Examples:
  mesozoo volume fill db-data-0 < db.tar
  gzip -dc db.tar.gz | mesozoo volume fill db-data-0@ada`,
    );
  setAction(deps, command, async (context, name: string) => {
    const input = context.piped;
    if (input === undefined)
      throw new MesozooError('BAD_ARGUMENT', 'expected a tar archive on stdin: add "< BACKUP.tar"');
    const submitted = await context.connection.call('service.fillVolume', { name });
    const task = await runSession(context, submitted, { ranks: [0], input });
    if (task === 'detached') return signalToExitCode('SIGINT');
    if (task.state === 'TASK_FINISHED')
      return printResult(
        context,
        task,
        `Filled ${sanitize(name)}. Next: mesozoo volume accept ${sanitize(name)}\n`,
      );
    reportTaskEnd(context, task);
    context.report(
      `mesozoo: ${name} may have a part of the archive: fill it again before you accept it`,
    );
    return taskToExitCode(task);
  });
}

function addAccept(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('accept')
    .description('let a service continue after the loss of its volume')
    .argument('<volume>', VOLUME_ARGUMENT)
    .option('--empty', 'start without data if the volume is missing or empty')
    .addHelpText(
      'after',
      `
The instance starts with the volume that has this name now. Create and fill that first, as "mesozoo status" says.

Examples:
  mesozoo volume accept db-data-0
  mesozoo volume accept cache-data-0@ada --empty`,
    );
  setAction(deps, command, async (context, name: string, { empty }: { empty?: true }) => {
    // The reply describes the volume that has the name now, or the lost one if there is none.
    const view = await context.connection.call('volume.accept', { name, ...(empty && { empty }) });
    if (context.json) context.printJson(view);
    else if (view.state === 'lost')
      context.print(`${sanitize(view.name)}: its instance will start with an empty volume\n`);
    else context.print(`${formatPlace(view)}, accepted as it is now\n`);
    return exitCodes.ok;
  });
}

function addRemove(volume: Command, deps: CommandDeps): void {
  const command = volume
    .command('rm')
    .description('delete an unused volume and its contents')
    .argument('<volume>', VOLUME_ARGUMENT)
    .addHelpText('after', '\nExamples:\n  mesozoo volume rm cache');
  setAction(deps, command, async (context, name: string) => {
    const removed = await context.connection.call('volume.remove', { name });
    return printResult(context, removed, formatDeletion(removed));
  });
}

function formatPlace({ name, sizeMiB, agentId }: VolumeView): string {
  return sanitize(`${name}: ${formatVolumeSize(sizeMiB)} on ${getAgentName(agentId)}`);
}
