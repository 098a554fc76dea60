/** `mesozoo history`: how much each master keeps of the tasks that have ended, and whether any is missing. */
import type { Command } from 'commander';
import type { HistoryView } from '../../../protocol/tasks/history-api.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { duration, mebibytes, table } from '../../format/table.ts';

const MIB = 1024 * 1024;

export function addHistory(program: Command, deps: CommandDeps): void {
  const command = program
    .command('history')
    .description("the masters' copies of the history; its tasks are shown by ps --since")
    .option('--accept-loss', 'go on without what the leader lacks: the keys in it may run again')
    .addHelpText('after', '\nEnds with 1 while something is wrong.\n\nExample:\n  mesozoo history');
  addClusterOptions(command).action(async ({ acceptLoss = false }: { acceptLoss?: boolean }) =>
    runWithCluster(deps, command, async (context) => {
      const { connection } = context;
      const view = await connection.ask<HistoryView>(
        connection.subjects.task('history'),
        { acceptLoss },
        { repeatable: true },
      );
      if (context.json) context.printJson(view);
      else context.print(historyText(view));
      for (const warning of view.warnings) context.note(`mesozoo: ${warning}`);
      return view.warnings.length === 0 ? exitCodes.ok : exitCodes.failed;
    }),
  );
}

function historyText({ keptMs, bytesMax, tasksInTree, copies }: HistoryView): string {
  const rows = table(
    [
      { title: 'MASTER', value: (copy) => copy.masterId },
      { title: 'TASKS', align: 'right', value: (copy) => copy.tasks },
      { title: 'SIZE', align: 'right', value: (copy) => mebibytes(copy.bytes / MIB) },
      { title: 'MISSING', align: 'right', value: (copy) => copy.missing },
    ],
    copies,
  );
  // Masters tell each other of their copies only once there is something in one.
  const isEmpty = copies.every(({ tasks, missing }) => tasks + missing === 0);
  const others = isEmpty ? '; there are no others.\n' : `, the others here:\n\n${rows}`;
  return `Ended tasks are kept for ${duration(keptMs)}, up to ${mebibytes(bytesMax / MIB)}; mesozoo ps --all lists them.\nThe latest ${tasksInTree} are in the tree${others}`;
}
