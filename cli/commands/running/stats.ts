/**
 * `mesozoo stats [TASK…]`: shows the current resource usage of running tasks, next to their
 * allocation.
 */

import type { Command } from 'commander';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import { formatHealth } from '#protocol/tasks/check-results.ts';
import type { TaskStats } from '#protocol/tasks/exec-api.ts';
import { isFinal, taskStates } from '#protocol/tasks/task-states.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { findAgent } from '../../core/agent-lookup.ts';
import { type Context, waitForInterrupt } from '../../core/context.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { keepControls } from '../../format/sanitize.ts';
import { formatNumber, formatTable } from '../../format/table.ts';
import { findLiveTask, listTasks } from '../../tasks/lookup.ts';
import { withoutCalls } from '../../tasks/without-calls.ts';

const WATCH_MS = 2000;
const CLEAR_SCREEN = keepControls('\u001b[H\u001b[J');

interface StatsOptions {
  readonly agent?: string;
  readonly watch?: boolean;
}

export function addStats(program: Command, deps: CommandDeps): void {
  const command = program
    .command('stats')
    .description('show the CPU, memory and process usage of running tasks')
    .argument('[task...]', 'only these tasks: number, name or id')
    .option('--agent <agent>', 'only tasks on this agent')
    .option('-w, --watch', 'refresh every two seconds until Ctrl-C')
    .addHelpText(
      'after',
      `
CPUS and MEM show usage and allocation. The task that uses the most CPU comes first.

Examples:
  mesozoo stats
  mesozoo stats --agent agent-1 --json`,
    );
  setAction(deps, command, runStats);
}

async function runStats(
  context: Context,
  words: readonly string[],
  { agent, watch }: StatsOptions,
): Promise<number> {
  const { connection } = context;
  const agentId = agent === undefined ? undefined : (await findAgent(connection, agent)).agentId;
  const named = await Promise.all(words.map((word) => resolveTaskId(connection, word)));
  const taskIds = words.length === 0 ? [undefined] : [...new Set(named)];
  const interrupt = watch ? waitForInterrupt(context) : undefined;
  for (;;) {
    const lists = await Promise.all(
      taskIds.map((taskId) => listStats(connection, { taskId, agentId })),
    );
    // A task has no `used` before its first sample, and while its agent is unreachable.
    const tasks = lists.flat().sort((a, b) => (b.used?.cpus ?? 0) - (a.used?.cpus ?? 0));
    if (watch && !context.json && context.stdout.isTTY) context.print(CLEAR_SCREEN);
    if (context.json) context.printJson(tasks, watch ? 'line' : 'indented');
    else if (tasks.length > 0)
      context.print(formatStatsTable(tasks, await readTaskNumbers(connection)));
    else
      context.report(
        'No matching task is running. For the usage of ended tasks, run: mesozoo ps --all -o wide',
      );
    if (interrupt === undefined) return exitCodes.ok;
    const pause = Promise.withResolvers<undefined>();
    const timer = connection.ports.clock.after(WATCH_MS, () => pause.resolve(undefined));
    const signal = await Promise.race([interrupt, pause.promise]);
    timer.cancel();
    if (signal !== undefined) return signalToExitCode(signal);
  }
}

/** Tasks of other frameworks can be selected only by their full id. Rejects with NO_TASK. */
async function resolveTaskId(connection: Connection, word: string): Promise<string> {
  const isId = (await listStats(connection, { taskId: word })).length > 0;
  return isId ? word : (await findLiveTask(connection, word)).taskId;
}

async function listStats(connection: Connection, filter: CallRequest<'task.stats'>) {
  const request = { ...filter, limit: limits.listPage };
  return (await readAllPages(connection, 'task.stats', request)).tasks;
}

/** Task numbers by id. Statistics come from the agents, which do not know the numbers. */
async function readTaskNumbers(connection: Connection): Promise<Map<string, number>> {
  const states = taskStates.filter(
    (state) => !isFinal(state) && state !== 'TASK_QUEUED' && state !== 'TASK_BLOCKED',
  );
  const tasks = await listTasks(withoutCalls(connection), { states });
  return new Map(tasks.map(({ taskId, number }) => [taskId, number]));
}

function formatStatsTable(
  tasks: readonly TaskStats[],
  numbers: ReadonlyMap<string, number>,
): string {
  const align = 'right';
  const cpus = ({ used, booked, revocable }: TaskStats) =>
    used && `${formatNumber(used.cpus ?? 0, 2)} of ${booked.cpus}${revocable ? ' lent' : ''}`;
  const memory = ({ used, booked }: TaskStats) =>
    used && `${formatMebibytes(used.memMiB)} of ${formatMebibytes(booked.memMiB)}`;
  const gpuLoad = ({ used }: TaskStats) =>
    used?.gpuLoadPercent === undefined ? undefined : `${used.gpuLoadPercent}%`;
  const gpuMemory = ({ used }: TaskStats) =>
    used?.gpuMemMiB === undefined ? undefined : formatMebibytes(used.gpuMemMiB);
  const gpuColumns = [
    { title: 'GPU LOAD', align, value: gpuLoad },
    { title: 'GPU MEM', align, value: gpuMemory },
  ] as const;
  return formatTable(
    [
      {
        title: 'TASK',
        value: ({ taskId }) =>
          formatTaskNumber({ taskId, number: numbers.get(taskId.replace(/_\d+$/, '')) }),
      },
      { title: 'NAME', value: (task) => task.name },
      { title: 'AGENT', value: (task) => getAgentName(task.agentId) },
      { title: 'CPUS', align, value: cpus },
      { title: 'MEM', align, value: memory },
      ...gpuColumns.filter(({ value }) => tasks.some(value)),
      {
        title: 'CPU TIME',
        align,
        value: ({ used }) => used && formatDuration(used.cpuSeconds * 1000),
      },
      { title: 'PROCESSES', align, value: ({ used }) => used?.processes },
      { title: 'HEALTH', value: (task) => formatHealth(task) || undefined },
    ],
    tasks,
  );
}
