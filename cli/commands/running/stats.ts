/** `mesozoo stats [TASK…]`: what running tasks use now, beside what is booked for them. */
import type { Command } from 'commander';
import { healthInWords } from '../../../protocol/agents/check-results.ts';
import type { TaskStats } from '../../../protocol/agents/inside-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { findAgent } from '../../core/agent-lookup.ts';
import { type Context, interrupted } from '../../core/context.ts';
import { exitCodeOfSignal, exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { duration, mebibytes, round, table } from '../../format/table.ts';
import { findLiveTask } from '../../tasks/lookup.ts';

const WATCH_MS = 2000;
const CLEAR_SCREEN = '\u001b[H\u001b[J';

interface StatsOptions {
  readonly agent?: string;
  readonly watch?: boolean;
}

export function addStats(program: Command, deps: CommandDeps): void {
  const command = program
    .command('stats')
    .description('what running tasks use: cpus, memory, processes')
    .argument('[task...]', 'only these: id, beginning of an id, or name')
    .option('--agent <agent>', 'only those on this agent')
    .option('-w, --watch', 'again every two seconds, until Ctrl-C')
    .addHelpText(
      'after',
      `
CPUS and MEM are what is used, of what is booked. The busiest task comes first.

Examples:
  mesozoo stats
  mesozoo stats --agent agent-1 --json`,
    );
  addClusterOptions(command).action(async (words: string[], options: StatsOptions) =>
    runWithCluster(deps, command, (context) => statsCommand(context, words, options)),
  );
}

async function statsCommand(
  context: Context,
  words: readonly string[],
  { agent, watch }: StatsOptions,
): Promise<number> {
  const { connection } = context;
  const agentId = agent === undefined ? undefined : (await findAgent(connection, agent)).agentId;
  const named = await Promise.all(words.map((word) => taskIdOf(connection, word)));
  const taskIds = words.length === 0 ? [undefined] : [...new Set(named)];
  const interrupt = watch ? interrupted(context) : undefined;
  for (;;) {
    const lists = await Promise.all(
      taskIds.map((taskId) => allOf(connection, { taskId, agentId })),
    );
    const tasks = lists.flat().sort((a, b) => (b.used?.cpus ?? 0) - (a.used?.cpus ?? 0));
    if (watch && !context.json && context.stdout.isTTY) context.print(CLEAR_SCREEN);
    if (context.json) context.printJson(tasks, watch ? 'line' : 'indented');
    else if (tasks.length > 0) context.print(statsTable(tasks));
    else context.note('No such task runs. What ended ones have used: mesozoo ps --all');
    if (interrupt === undefined) return exitCodes.ok;
    const pause = Promise.withResolvers<undefined>();
    const timer = connection.ports.clock.after(WATCH_MS, () => pause.resolve(undefined));
    const signal = await Promise.race([interrupt, pause.promise]);
    timer.cancel();
    if (signal !== undefined) return exitCodeOfSignal(signal);
  }
}

/** Tasks of other frameworks are known by their whole id alone. Rejects with NO_TASK. */
async function taskIdOf(connection: Connection, word: string): Promise<string> {
  const isId = (await allOf(connection, { taskId: word })).length > 0;
  return isId ? word : (await findLiveTask(connection, word)).taskId;
}

async function allOf(connection: Connection, filter: object): Promise<TaskStats[]> {
  const tasks: TaskStats[] = [];
  for (;;) {
    const page = await connection.ask<TaskReplies['stats']>(
      connection.subjects.task('stats'),
      { ...filter, after: tasks.at(-1)?.attemptId, limit: limits.listPage },
      { repeatable: true },
    );
    tasks.push(...page.tasks);
    if (!page.more) return tasks;
  }
}

function statsTable(tasks: readonly TaskStats[]): string {
  const align = 'right';
  const cpus = ({ used, booked }: TaskStats) =>
    used && `${round(used.cpus ?? 0, 2)} of ${booked.cpus}`;
  const memory = ({ used, booked }: TaskStats) =>
    used && `${mebibytes(used.memMiB)} of ${mebibytes(booked.memMiB)}`;
  return table(
    [
      { title: 'TASK', value: (task) => task.taskId },
      { title: 'NAME', value: (task) => task.name },
      { title: 'AGENT', value: (task) => task.agentId },
      { title: 'CPUS', align, value: cpus },
      { title: 'MEM', align, value: memory },
      { title: 'CPU TIME', align, value: ({ used }) => used && duration(used.cpuSeconds * 1000) },
      { title: 'PROCESSES', align, value: ({ used }) => used?.processes },
      { title: 'HEALTH', value: (task) => healthInWords(task) || undefined },
    ],
    tasks,
  );
}
