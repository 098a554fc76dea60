/**
 * `mesozoo status history`: shows each master's copy of the task history, and what is missing.
 */

import type { Command } from 'commander';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import { MIB } from '#protocol/core/units.ts';
import type { HistoryView } from '#protocol/tasks/history-api.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { formatTable } from '../../format/table.ts';

export function defineHistory(command: Command, deps: CommandDeps): void {
  command
    .description('show the replication status of the task history')
    .option(
      '--accept-loss',
      'accept that missing or damaged records are lost; their idempotency keys may run again',
    )
    .addHelpText(
      'after',
      '\nExits with 1 if there are warnings. To list ended tasks, use mesozoo ps --since.\n\nExample:\n  mesozoo status history',
    );
  setAction(deps, command, async (context, { acceptLoss = false }: { acceptLoss?: boolean }) => {
    const { connection } = context;
    const view = await connection.call('task.history', { acceptLoss });
    if (context.json) context.printJson(view);
    else context.print(formatHistory(view));
    for (const warning of view.warnings) context.report(`mesozoo: ${warning}`);
    return view.warnings.length === 0 ? exitCodes.ok : exitCodes.failed;
  });
}

function formatHistory(view: HistoryView): string {
  const { keptMs, retryMs, bytesMax, tasksInTree, copies, calls } = view;
  const hasCalls = Boolean(calls?.inTree) || copies.some((copy) => copy.calls);
  type Copy = HistoryView['copies'][number];
  const callColumns = [
    { title: 'CALLS', align: 'right', value: (copy: Copy) => copy.calls ?? 0 },
    {
      title: 'SIZE OF CALLS',
      align: 'right',
      value: (copy: Copy) => formatMebibytes((copy.callBytes ?? 0) / MIB),
    },
  ] as const;
  const rows = formatTable(
    [
      { title: 'MASTER', value: (copy) => copy.masterId },
      { title: 'TASKS', align: 'right', value: (copy) => copy.tasks },
      { title: 'SIZE', align: 'right', value: (copy) => formatMebibytes(copy.bytes / MIB) },
      ...(hasCalls ? callColumns : []),
      { title: 'MISSING', align: 'right', value: (copy) => copy.missing },
    ],
    copies,
  );
  // Masters exchange the status of their copies only once a copy has records.
  const isEmpty = copies.every(({ tasks, calls = 0, missing }) => tasks + calls + missing === 0);
  const others = isEmpty
    ? '; there are no others.\n'
    : `; the others are on the masters' disks:\n\n${rows}`;
  const ofCalls =
    calls && hasCalls
      ? `Ended calls are kept for at most ${formatDuration(calls.keptMs)}, in ${formatMebibytes(calls.bytesMax / MIB)} of their own; when that is full, new calls are refused.\n`
      : '';
  return `${ofCalls}Ended tasks are kept for ${formatDuration(keptMs)}, up to ${formatMebibytes(bytesMax / MIB)}; mesozoo ps --all lists them.\nThey can be retried for ${formatDuration(retryMs)}. The latest ${tasksInTree + (calls?.inTree ?? 0)} are in the znode tree${others}`;
}
