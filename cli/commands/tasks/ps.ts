/** `mesozoo ps`: the tasks. */
import type { Command } from 'commander';
import { healthInWords } from '../../../protocol/agents/check-results.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { TaskView, Used } from '../../../protocol/tasks/task-api.ts';
import { isFinal, type TaskState, taskStates } from '../../../protocol/tasks/task-states.ts';
import { howItEnded } from '../../../protocol/tasks/text/end-words.ts';
import { countValue, states } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { duration, mebibytes, round, table } from '../../format/table.ts';
import { momentValue } from '../../format/times.ts';
import { bookedFor, bookedMemoryText } from '../../tasks/booked.ts';
import { choose, elementsOf } from '../../tasks/choice.ts';
import { pagesOf } from '../../tasks/lookup.ts';
import { usedBy } from '../../tasks/use.ts';
import { stateText } from '../../tasks/words.ts';

interface PsOptions {
  readonly all?: boolean;
  readonly state?: readonly TaskState[];
  readonly name?: string;
  readonly queue?: string;
  readonly agent?: string;
  readonly user?: string;
  readonly since?: number;
  readonly last?: number;
  readonly array?: string;
}

export function addPs(program: Command, deps: CommandDeps): void {
  const command = program
    .command('ps')
    .description('tasks that wait or run')
    .argument(
      '[task...]',
      'only these, ended or not; of an array its elements, or some: TASK_[1-5]',
    )
    .option('-a, --all', 'those that have ended too')
    .option('-s, --state <states>', 'only these, for example running,queued', states)
    .option('--name <task-name>', 'only those of this name')
    .option('--queue <queue>', 'only those of this queue')
    .option('--agent <agent>', 'only those whose last attempt is on this agent')
    .option('--user <owner>', 'only those of this user')
    .option(
      '--since <time>',
      'also those that have ended since then: yesterday, 8:00, 2h',
      momentValue('past'),
    )
    .option('--last <count>', 'only so many, the newest, ended ones too', countValue)
    .option('--array <task>', 'the elements of this array')
    .addHelpText(
      'after',
      `
CPUS and MEM were asked for; TOOK is the wall time of the last try, USED its cpu time and greatest memory.

Examples:
  mesozoo ps
  mesozoo ps --all --name report
  mesozoo ps --user ada
  mesozoo ps --since yesterday --state failed
  mesozoo ps 'sweep_[1-5]'
  mesozoo ps sweep --state failed,lost --json`,
    );
  addClusterOptions(command).action(async (words: string[], options: PsOptions) =>
    runWithCluster(deps, command, async (context) => {
      const tasks = await tasksOf(context, words, options);
      const nowMs = context.connection.ports.clock.wallMs();
      if (context.json)
        context.printJson(tasks.map((task) => ({ ...task, used: usedBy(task, nowMs) })));
      else if (tasks.length > 0) context.print(taskTable(tasks, nowMs, context.coloured));
      else context.note(nothingFound(words, options));
      return exitCodes.ok;
    }),
  );
}

/** The oldest first. */
async function tasksOf(
  context: Context,
  words: readonly string[],
  options: PsOptions,
): Promise<TaskView[]> {
  const { connection } = context;
  const { all, state, name, queue, agent, user, since, last, array } = options;
  const isOfLive = words.length === 0 && (all ?? since ?? last) === undefined;
  const filter = {
    states: state ?? taskStates.filter((one) => !(isOfLive && isFinal(one))),
    ...(name !== undefined && { name }),
    ...(queue !== undefined && { queue }),
    ...(agent !== undefined && { agentId: agent }),
    ...(user !== undefined && { owner: user }),
    ...(since !== undefined && { sinceMs: since }),
  };
  const found = new Map<string, TaskView>();
  const warnings = new Set<string>();
  const list = async (more: object) => {
    let count = 0;
    for await (const page of pagesOf(connection, {
      ...filter,
      ...more,
      ...(last && { order: 'newest' }),
    })) {
      for (const task of page.tasks) found.set(task.taskId, task);
      for (const warning of page.warnings ?? []) warnings.add(warning);
      count += page.tasks.length;
      if (last !== undefined && count >= last) return;
    }
  };
  const named = array === undefined ? words : [...words, array];
  if (named.length === 0) await list({});
  for (const word of named) {
    const choice = /[*?]/.test(word) ? undefined : await choose(connection, word);
    if (choice === undefined) await list({ name: word });
    else if (choice.task.array !== undefined)
      for await (const element of elementsOf(connection, choice, filter))
        found.set(element.taskId, element);
    else if (filter.states.includes(choice.task.state)) found.set(choice.task.taskId, choice.task);
  }
  for (const warning of warnings) context.note(`mesozoo: ${warning}`);
  return [...found.values()]
    .sort((a, b) => a.submittedAtMs - b.submittedAtMs || a.number - b.number)
    .slice(-(last ?? 0));
}

function taskTable(tasks: readonly TaskView[], nowMs: number, coloured: boolean): string {
  const health = {
    title: 'HEALTH',
    value: (task: TaskView) => healthInWords(task.attempt) || undefined,
  };
  const isChecked = tasks.some(({ request }) => request.healthCheck ?? request.readinessCheck);
  const hasUsers = tasks.some(({ owner }) => owner !== LOCAL_USER);
  return table(
    [
      { title: 'TASK', value: (task) => task.taskId },
      { title: 'NAME', value: (task) => task.name },
      ...(hasUsers ? [{ title: 'USER', value: (task: TaskView) => task.owner }] : []),
      {
        title: 'STATE',
        value: (task) => task.state,
        paint: (_text, task) => stateText(task.state, coloured),
      },
      ...(isChecked ? [health] : []),
      { title: 'NUMBER', align: 'right', value: (task) => task.number },
      { title: 'CPUS', align: 'right', value: (task) => bookedFor(task).cpus },
      { title: 'MEM', align: 'right', value: (task) => bookedMemoryText(task) },
      { title: 'AGENT', value: (task) => elementsText(task) ?? agentText(task) },
      { title: 'TRIES', align: 'right', value: (task) => task.attempts },
      { title: 'AGE', align: 'right', value: (task) => duration(nowMs - task.submittedAtMs) },
      { title: 'TOOK', align: 'right', value: (task) => tookText(task, nowMs) },
      { title: 'USED', value: ({ attempt, array }) => usedText((array ?? attempt)?.used) },
      { title: 'ENDED WITH', value: (task) => howItEnded(task) || undefined },
    ],
    tasks,
  );
}

/** Of an array, how far it has come. */
function elementsText({ array }: TaskView): string | undefined {
  if (array === undefined) return undefined;
  const { elements, finished, unfinished, running } = array;
  const bad = unfinished === 0 ? '' : `, ${unfinished} did not finish`;
  return `${finished + unfinished} of ${elements} ended, ${running} run${bad}${array.held ? ', held' : ''}`;
}

/** Of a gang the first agent, and how many others. */
function agentText({ attempt }: TaskView): string | undefined {
  const agents = new Set(attempt?.parts?.map(({ agentId }) => agentId));
  return agents.size > 1 ? `${attempt?.agentId} +${agents.size - 1}` : attempt?.agentId;
}

/** Processor time, and the most memory that was seen. */
function usedText(used: Used | undefined): string | undefined {
  if (used === undefined) return undefined;
  const memory = used.memMiB === undefined ? '' : `, ${mebibytes(Math.round(used.memMiB))}`;
  return `${round(used.cpuSeconds, 2)}s${memory}`;
}

function tookText(task: TaskView, nowMs: number): string | undefined {
  const seconds = usedBy(task, nowMs)?.wallSeconds;
  return seconds === undefined ? undefined : duration(seconds * 1000);
}

function nothingFound(words: readonly string[], options: PsOptions): string {
  const { state, name, queue, agent, user, since, last } = options;
  const filtered = [words[0], state, name, queue, agent, user, since, last].some(
    (each) => each !== undefined,
  );
  if (options.all === true || filtered) return 'There is no such task.';
  return 'No task waits or runs. Those that have ended: mesozoo ps --all';
}
