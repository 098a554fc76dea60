/** `mesozoo recover`: rebuilds a quorum from the coords of this host. */

import type { Command } from 'commander';
import { pluralize } from '#protocol/core/format.ts';
import { formatReleaseCommand } from '#protocol/tasks/hold-causes.ts';
import { ComposeVolumes, resolveClusterData } from '#supervisor/backup/compose-volumes.ts';
import { type RecoveryPlan, recoverQuorum } from '#supervisor/backup/recover.ts';
import { formatPath } from '#supervisor/core/paths.ts';
import { confirm } from '../../core/confirm.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { DATA_OPTION } from '../../core/options.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { formatLocalTime } from '../../format/times.ts';

export function addRecover(program: Command, { platform, setExitCode }: CommandDeps): void {
  const print = (text: string) => platform.stdout.write(`${text}\n`);
  program
    .command('recover')
    .description('rebuild the quorum from a surviving coord, after a majority is lost for good')
    .option(...DATA_OPTION)
    .option('--dry-run', 'only show what would be kept and lost')
    .option('-y, --yes', 'do not ask')
    .addHelpText(
      'after',
      `
Stop all hosts with a coord first. If several have survived, recover only on the one with the highest zxid.

Examples:
  mesozoo recover --dry-run
  mesozoo down && mesozoo recover && mesozoo up`,
    )
    .action(async (options: { data?: string; dryRun?: boolean; yes?: boolean }) => {
      const data = resolveClusterData(options, platform.env);
      const kept = await recoverQuorum(data, async (plan) => {
        print(formatPlan(plan));
        return !options.dryRun && (options.yes ?? confirm(platform, 'Rebuild the quorum?'));
      });
      if (kept !== undefined) {
        print(`The quorum is rebuilt. The old files are in ${formatPath(kept)}.`);
        const start =
          data instanceof ComposeVolumes
            ? 'docker compose up --detach --wait'
            : `mesozoo up --data ${formatPath(data.path)}`;
        print(`Start it with "${start}".`);
      } else if (!options.dryRun) {
        platform.stderr.write('mesozoo: nothing was changed; confirm with y, or add --yes\n');
        setExitCode(exitCodes.failed);
      }
    });
}

function formatPlan(plan: RecoveryPlan): string {
  const { source, unreadableSlots, removedHosts, heldTasks } = plan;
  return [
    `Coord ${source} has the newest data on this host: ${plan.znodes} znodes at commit index ${plan.commitIndex} and zxid ${plan.zxid}, last written ${formatLocalTime(plan.lastWriteAtMs)}.`,
    `  - Writes that had not reached coord ${source} are lost, even if they were acknowledged.`,
    unreadableSlots > 0 &&
      `  - ${unreadableSlots} later log entries are lost to damage or a gap in its log.`,
    !plan.hasMasterData &&
      '  - The task history and the secrets of tasks are lost, unless you copy master-1/ from a host with a master into this data directory.',
    '  - All sessions end, with their ephemeral znodes and locks.',
    `  - New coords (${plan.newCoords.join(', ')}) replace the old ones (${plan.oldCoords.join(', ')}).`,
    heldTasks > 0 &&
      `  - ${pluralize(heldTasks, 'unfinished task is', 'unfinished tasks are')} held, unless still running, because the lost writes may have started them. "${formatReleaseCommand('restore')}" lets them run.`,
    removedHosts.length > 0 &&
      `  - These hosts are removed, and must join again: ${removedHosts.join(', ')}. Make sure that they are stopped.`,
  ]
    .filter(Boolean)
    .join('\n');
}
