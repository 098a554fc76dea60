/** `mesozoo ps`: lists tasks. */

import { type Command, Option } from 'commander';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import { formatHealth } from '#protocol/tasks/check-results.ts';
import { holdCauseTexts } from '#protocol/tasks/hold-causes.ts';
import type { TaskKind } from '#protocol/tasks/task-search.ts';
import { isFinal, type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import type { TaskField, TaskView, TaskWith, Used } from '#protocol/tasks/task-views.ts';
import { formatExpectedStart } from '#protocol/tasks/text/format-explanation.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { formatTaskName, formatTaskNumber, hasLabels } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { findAgent, listAgents, matchAgents } from '../../core/agent-lookup.ts';
import { collectStates, parseCount, requireValue } from '../../core/arguments.ts';
import { type Context, replaceBytes, waitForFlush } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { formatState, paintState } from '../../format/labels.ts';
import { type Column, formatNumber, formatTable } from '../../format/table.ts';
import { createTimeParser } from '../../format/times.ts';
import { formatAllocatedMemory, getAllocation, isRevocable } from '../../tasks/allocation.ts';
import {
  isArrayTask,
  isPattern,
  listProjectedPages,
  listTaskBatches,
  listTaskPages,
  type TaskFilter,
  type TaskPage,
} from '../../tasks/lookup.ts';
import { listElements, selectTasks } from '../../tasks/selector.ts';
import { getAttemptUsage, getUsage } from '../../tasks/usage.ts';
import { WaitReasons } from '../../tasks/wait-reasons.ts';

interface PsOptions {
  readonly all?: boolean;
  readonly state?: readonly TaskState[];
  readonly name?: string;
  readonly function?: string;
  readonly kind?: TaskKind;
  readonly key?: string;
  readonly label?: Record<string, string>;
  readonly queue?: string;
  readonly agent?: string;
  readonly user?: string;
  readonly since?: number;
  readonly last?: number;
  readonly array?: string;
  readonly output?: 'wide';
}

/** The default table is truncated to this many columns; `-o wide` never is. */
const MAX_WIDTH = 100;

/** What the tables read of a task. */
const FIELDS = [
  'taskId',
  'number',
  'name',
  'owner',
  'state',
  'submittedAtMs',
  'expectedStartMs',
  'endedAtMs',
  'reason',
  'message',
  'exitCode',
  'signal',
  'memoryKill',
  'held',
  'holdCause',
  'attempt',
  'attempts',
  'array',
  'request.labels.service',
  'request.labels.instance',
] as const;
const WIDE_FIELDS = [...FIELDS, 'request.queue', 'request.resources'] as const;
type Row = TaskWith<(typeof FIELDS)[number]>;

const WIDE_COLUMNS: readonly Column<TaskWith<(typeof WIDE_FIELDS)[number]>>[] = [
  { title: 'ROLE', value: (task) => task.request.queue },
  { title: 'CPUS', align: 'right', value: (task) => getAllocation(task).cpus },
  { title: 'MEM', align: 'right', value: formatAllocatedMemory },
  { title: 'ATTEMPTS', align: 'right', value: (task) => task.attempts },
  { title: 'USED', value: ({ attempt, array }) => formatUsed((array ?? attempt)?.used) },
  { title: 'ID', value: (task) => task.taskId },
];

export function addPs(program: Command, deps: CommandDeps): void {
  const command = program
    .command('ps')
    .description('list waiting and running tasks')
    .argument(
      '[task...]',
      'only these tasks, even if ended; for an array its elements, or a range: TASK_[1-5]',
    )
    .option('-a, --all', 'include ended tasks')
    .option(
      '-s, --state <states>',
      'only tasks in these states, for example running,queued',
      collectStates,
    )
    .option('--name <task-name>', 'only tasks with this name')
    .option('--function <function>', 'only calls of this function')
    .addOption(
      new Option('--kind <kind>', 'only commands, or only calls').choices(['command', 'call']),
    )
    .option('--key <key>', 'only the task with this idempotency key, even if ended')
    .option('--label <NAME=VALUE>', 'only tasks with this label (repeatable)', collectLabels)
    .option('--queue <queue>', 'only tasks in this role')
    .option('--agent <agent>', 'only tasks whose last attempt is on this agent')
    .option('--user <owner>', 'only tasks of this user')
    .option(
      '--since <time>',
      'include tasks that ended since this time: yesterday, 8:00, 2h',
      createTimeParser('past'),
    )
    .option('--last <count>', 'only the newest tasks, including ended ones', parseCount)
    .option('--array <task>', 'list the elements of this array')
    .addOption(
      new Option(
        '-o, --output <format>',
        'wide: also show ids, roles, resources and attempts',
      ).choices(['wide']),
    )
    .addHelpText(
      'after',
      `
TASK is the task number; every command accepts it in place of the name or id. TIME is the wall time of the last
attempt. DETAILS says why a task waits, for up to 100 queued ones; "mesozoo explain TASK" says more.
With -o wide, CPUS and MEM are the requested resources, and USED is the CPU time and peak memory.

Examples:
  mesozoo ps
  mesozoo ps --all --name report
  mesozoo ps --user ada -o wide
  mesozoo ps --since yesterday --state failed
  mesozoo ps 'sweep_[1-5]'
  mesozoo ps sweep --state failed,lost --json`,
    );
  setAction(deps, command, async (context, words: string[], options: PsOptions) => {
    await printTasks(context, words, options);
    return exitCodes.ok;
  });
}

function collectLabels(text: string, before: Record<string, string> = {}): Record<string, string> {
  const [, name, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  return { ...before, [requireValue(name, 'Expected NAME=VALUE.')]: value! };
}

async function printTasks(
  context: Context,
  words: readonly string[],
  options: PsOptions,
): Promise<void> {
  if (context.json) return printJsonList(context, findTasks(context, words, options));
  const { connection, coloured } = context;
  const isWide = options.output === 'wide';
  const widths: number[] = [];
  const waits = new WaitReasons();
  let columns: Column<TaskView>[] | undefined;
  for await (const { tasks, more } of findTasks(
    context,
    words,
    options,
    isWide ? WIDE_FIELDS : FIELDS,
  )) {
    if (tasks.length === 0) continue;
    await waits.read(connection, tasks);
    // The head is printed before we know the owners in later batches.
    const hasUsers = more || tasks.some(({ owner }) => owner !== LOCAL_USER);
    columns ??= listColumns(connection.ports.clock.wallMs(), waits, { coloured, isWide, hasUsers });
    context.print(formatTable(columns, tasks, isWide ? undefined : MAX_WIDTH, widths));
  }
  if (columns === undefined) context.report(formatEmptyResult(words, options));
}

/** Prints the same text as `printJson` would for all tasks together. */
async function printJsonList(
  context: Context,
  batches: AsyncIterable<TaskPage<TaskView>>,
): Promise<void> {
  let isEmpty = true;
  for await (const { tasks } of batches) {
    if (tasks.length === 0) continue;
    const nowMs = context.connection.ports.clock.wallMs();
    const views = tasks.map((task) => ({ ...task, used: getUsage(task, nowMs) }));
    const items = JSON.stringify(views, replaceBytes, 2).slice('['.length, -'\n]'.length);
    context.print((isEmpty ? '[' : ',') + items);
    isEmpty = false;
  }
  context.print(isEmpty ? '[]\n' : '\n]\n');
}

/**
 * Yields the selected tasks, oldest first: in several batches if the selection may span the history.
 * With `fields`, the tasks may lack all others.
 */
async function* findTasks(
  context: Context,
  words: readonly string[],
  options: PsOptions,
  shown?: readonly TaskField[],
): AsyncGenerator<TaskPage<TaskView>> {
  const fields = shown && options.label ? [...shown, 'request.labels' as const] : shown;
  // The last task of a page may be only its cursor.
  const select = (tasks: TaskView[]) =>
    options.label ? tasks.filter(({ request }) => hasLabels(request ?? {}, options.label)) : tasks;
  const { connection } = context;
  const { all, state, name, queue, agent, user, since, last, array } = options;
  const onlyActive = words.length === 0 && (all ?? since ?? last ?? options.key) === undefined;
  const filter = {
    states: state ?? taskStates.filter((one) => !(onlyActive && isFinal(one))),
    ...(name !== undefined && { name }),
    ...(options.function !== undefined && { function: options.function }),
    ...(options.kind !== undefined && { kind: options.kind }),
    ...(options.key !== undefined && { idempotencyKey: options.key }),
    ...(options.label !== undefined && { labels: options.label }),
    ...(queue !== undefined && { queue }),
    ...(agent !== undefined && { agentId: await resolveAgentId(connection, agent) }),
    ...(user !== undefined && { owner: user }),
    ...(since !== undefined && { sinceMs: since }),
  };
  const reported = new Set<string>();
  const warn = ({ warnings = [] }: TaskPage<unknown>) => {
    for (const warning of warnings) {
      if (!reported.has(warning)) context.report(`mesozoo: ${warning}`);
      reported.add(warning);
    }
  };
  const named = array === undefined ? words : [...words, array];
  if (
    named.length <= 1 &&
    named.every(isPattern) &&
    last === undefined &&
    filter.states.some(isFinal)
  ) {
    const request = { ...filter, name: named[0] ?? name, fields: fields && [...fields] };
    for await (const batch of listTaskBatches(connection, request)) {
      warn(batch);
      yield { ...batch, tasks: select(batch.tasks).sort(compareAges) };
      await waitForFlush(context.stdout);
    }
    return;
  }
  const listPages = (request: TaskFilter) =>
    fields ? listProjectedPages(connection, request, fields) : listTaskPages(connection, request);
  const found: TaskView[] = [];
  const list = async (more: TaskFilter) => {
    let count = 0;
    for await (const page of listPages({
      ...filter,
      ...more,
      ...(last && { order: 'newest', limit: Math.min(last, limits.listPage) }),
    })) {
      const tasks = select(page.tasks as TaskView[]);
      found.push(...tasks);
      warn(page);
      count += tasks.length;
      if (last !== undefined && count >= last) return;
    }
  };
  if (named.length === 0) await list({});
  for (const word of named) {
    const selection = isPattern(word) ? undefined : await selectTasks(connection, word);
    if (selection === undefined) await list({ name: word });
    else if (selection.task.array !== undefined)
      for await (const element of listElements(connection, selection, filter)) found.push(element);
    else if (filter.states.includes(selection.task.state)) found.push(selection.task);
  }
  // Only several arguments can select a task twice.
  const distinct =
    named.length > 1 ? [...new Map(found.map((task) => [task.taskId, task])).values()] : found;
  yield { tasks: distinct.sort(compareAges).slice(-(last ?? 0)), more: false };
}

const compareAges = (a: Row, b: Row) => a.submittedAtMs - b.submittedAtMs || a.number - b.number;

/** An agent that the master no longer lists can still be selected by its full id. */
async function resolveAgentId(connection: Connection, agent: string): Promise<string> {
  const isListed = matchAgents(await listAgents(connection), agent).length > 0;
  return isListed ? (await findAgent(connection, agent)).agentId : agent;
}

function listColumns(
  nowMs: number,
  waits: WaitReasons,
  { coloured, isWide, hasUsers }: Record<'coloured' | 'isWide' | 'hasUsers', boolean>,
): Column<TaskWith<(typeof WIDE_FIELDS)[number]>>[] {
  const when = (isShown: boolean, ...columns: Column<Row>[]) => (isShown ? columns : []);
  return [
    { title: 'TASK', value: formatTaskNumber },
    { title: 'NAME', minWidth: 8, value: formatTaskName },
    ...when(hasUsers || isWide, { title: 'USER', minWidth: 8, value: (task) => task.owner }),
    {
      title: 'STATE',
      value: (task) => formatState(task.state),
      paint: coloured ? (text, task) => paintState(text, task.state, true) : undefined,
    },
    { title: 'AGENT', minWidth: 8, value: formatAgents },
    { title: 'AGE', align: 'right', value: (task) => formatDuration(nowMs - task.submittedAtMs) },
    { title: 'TIME', align: 'right', value: (task) => formatWallTime(task, nowMs) },
    ...(isWide ? WIDE_COLUMNS : []),
    {
      title: 'DETAILS',
      minWidth: 8,
      value: (task) => formatDetails(task, nowMs, waits.describe(task)),
    },
  ];
}

/** Why the task is held or has ended, or else an array's progress, its wait or how it runs. */
function formatDetails(task: Row, nowMs: number, wait?: string): string | undefined {
  if (task.holdCause !== undefined) return `held: ${holdCauseTexts[task.holdCause]}`;
  const hasDetails = task.attempt || task.array || task.expectedStartMs || isFinal(task.state);
  if (!hasDetails) return wait;
  const health = isFinal(task.state) ? undefined : formatHealth(task.attempt);
  const start =
    task.expectedStartMs && `starts ${formatExpectedStart(task.expectedStartMs, nowMs)}`;
  const progress = [formatArrayProgress(task), wait, start].filter(Boolean).join(', ');
  if (task.state === 'TASK_RUNNING' && task.attempt?.suspendedAtMs !== undefined)
    return 'suspended';
  const running = [isRevocable(task) && 'revocable', health].filter(Boolean).join(', ');
  return formatFailure(task) || progress || running || undefined;
}

function formatArrayProgress({ array }: Row): string | undefined {
  if (array === undefined) return undefined;
  const { elements, finished, unsuccessful, running } = array;
  const suffix = unsuccessful === 0 ? '' : `, ${unsuccessful} unsuccessful`;
  return `${finished + unsuccessful}/${elements} ended, ${running} running${suffix}${array.held ? ', held' : ''}`;
}

/** For a gang, shows the first agent and the number of others. */
function formatAgents({ attempt }: Row): string | undefined {
  if (attempt === undefined) return undefined;
  const agents = new Set(attempt.ranks?.map(({ agentId }) => agentId));
  const first = getAgentName(attempt.agentId);
  return agents.size > 1 ? `${first} +${agents.size - 1}` : first;
}

/** Formats CPU time and peak memory. */
function formatUsed(used: Used | undefined): string | undefined {
  if (used === undefined) return undefined;
  const memory = used.memMiB === undefined ? '' : `, ${formatMebibytes(Math.round(used.memMiB))}`;
  return `${formatNumber(used.cpuSeconds, 2)}s${memory}`;
}

function formatWallTime(task: Row, nowMs: number): string | undefined {
  const usage = isArrayTask(task) ? getUsage(task, nowMs) : getAttemptUsage(task, nowMs);
  return usage && formatDuration(usage.wallSeconds * 1000);
}

function formatEmptyResult(words: readonly string[], options: PsOptions): string {
  const { state, name, queue, agent, user, since, last, kind, key, label } = options;
  const filtered = [
    words[0],
    state,
    name,
    queue,
    agent,
    user,
    since,
    last,
    kind,
    key,
    label,
    options.function,
  ].some((each) => each !== undefined);
  if (options.all === true || filtered) return 'No tasks match.';
  return 'No tasks are waiting or running. To include ended tasks, run: mesozoo ps --all';
}
