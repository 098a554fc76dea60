/**
 * The shared implementation of `kill`, `hold`, `release`, `change` and `retry`: they act on named
 * tasks, or in bulk on all that match a filter.
 */

import { type Command, Option } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { pluralize } from '#protocol/core/format.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import { type HoldCause, holdCauses } from '#protocol/tasks/hold-causes.ts';
import { formatSparedServices } from '#protocol/tasks/service-tasks.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection, RequestOptions } from '#runtime/nats/client-connection.ts';
import { abbreviateTaskIds } from '../core/abbreviate.ts';
import { findAgent } from '../core/agent-lookup.ts';
import { collectStates } from '../core/arguments.ts';
import { confirm } from '../core/confirm.ts';
import type { Context } from '../core/context.ts';
import { exitCodes } from '../core/exit-codes.ts';
import { addClusterOptions } from '../core/options.ts';
import { type CommandDeps, runWithCluster } from '../core/run-command.ts';
import { formatState } from '../format/labels.ts';
import { findLiveTask, findTask, findWholeRun, isPattern } from './lookup.ts';
import { selectRetried, selectTasks } from './selector.ts';

/**
 * An action on tasks. Its name is both the command and the request that is sent for a single task.
 */
export interface TaskAction<Options> {
  readonly name: ActionName;
  readonly description: string;
  /** Additional request fields. Called once per request. */
  readonly fields?: (options: Options, context: Context) => ActionFields | Promise<ActionFields>;
}

type ActionName = 'kill' | 'hold' | 'release' | 'change' | 'retry';
type BulkFields = Omit<CallRequest<'task.bulk'>, 'do'>;
type ActionFields = Pick<
  BulkFields,
  'graceSeconds' | 'changes' | 'idempotencyKey' | 'source' | 'install'
>;

interface SelectorOptions {
  readonly all?: boolean;
  readonly state?: readonly TaskState[];
  readonly queue?: string;
  readonly user?: string;
  readonly agent?: string;
  readonly since?: number;
  readonly search?: string;
  readonly cause?: HoldCause;
  readonly yes?: boolean;
}

interface ActionRun<Name = ActionName> {
  readonly context: Context;
  readonly action: Name;
  readonly fields: () => Promise<ActionFields | undefined>;
}

/** A bulk action on more tasks than this needs confirmation. */
const UNCONFIRMED_MAX = 10;
/**
 * A long deadline: 100,000 tasks take seconds, and a resent request would report that none matched.
 */
const BULK_REQUEST: RequestOptions = { deadlineMs: 60_000 };

export function addTaskAction<Options>(
  program: Command,
  deps: CommandDeps,
  { name: action, description, fields }: TaskAction<Options>,
): Command {
  const command = program
    .command(action)
    .description(description)
    .argument('[task...]', 'task numbers, names, ids or name patterns')
    .option(
      '-s, --state <states>',
      'select by state; with an array, select its elements',
      collectStates,
    )
    .option('--queue <queue>', 'select the tasks in this role')
    .option('-u, --user <owner>', 'select the tasks of this user')
    .option('--agent <agent>', 'select the tasks on this agent')
    .option(
      '--search <words>',
      "select by a search query, as in the web UI: 'state:failed owner:me since:1h'",
    )
    .option(
      '--all',
      action === 'retry'
        ? 'select all tasks that did not finish'
        : 'select all tasks that have not ended',
    )
    .option('-y, --yes', `do not ask for confirmation for more than ${UNCONFIRMED_MAX} tasks`);
  if (action === 'release' || action === 'kill')
    command.addOption(
      new Option(
        '--cause <cause>',
        'select the tasks that the cluster holds for this cause',
      ).choices(holdCauses),
    );
  return addClusterOptions(command).action(
    async (words: string[], options: Options & SelectorOptions) => {
      const { state, queue, user, agent, since, all, search, cause } = options;
      const hasFilter = (state ?? queue ?? user ?? agent ?? since ?? all ?? cause) !== undefined;
      if (search !== undefined && (hasFilter || words.length > 0 || search.trim() === ''))
        return command.error(
          'error: --search takes a non-empty query and cannot be combined with other selectors',
        );
      const isFiltered = hasFilter || search !== undefined;
      if (words.length === 0 && !isFiltered)
        return command.error(`error: specify which tasks, for example: mesozoo ${action} report`);
      return runWithCluster(deps, command, (context) => {
        const run = { context, action, fields: async () => fields?.(options, context) };
        return isFiltered || words.some(isPattern)
          ? runInBulk(run, words, options)
          : runOnEach(run, words);
      });
    },
  );
}

export async function runOnEach(
  { context, action, fields }: ActionRun<ActionName | 'requeue'>,
  words: readonly string[],
): Promise<number> {
  const { connection } = context;
  const done: TaskReplies['kill'][] = [];
  let failed = false;
  for (const word of words) {
    try {
      const selection = await selectTasks(
        connection,
        word,
        action === 'retry' ? findTask : findLiveTask,
      );
      if (selection.elements !== undefined && action !== 'kill' && action !== 'retry')
        throw new MesozooError(
          'BAD_ARGUMENT',
          `${action} takes a whole array, or one of the elements listed by: mesozoo ps --array ${selection.task.number}`,
        );
      const parts =
        action === 'retry' ? await selectRetried(connection, word, selection) : [selection];
      // A part may be the earlier retry of a single element. That is a plain task whose
      // MESOZOO_INDEX is the element, so the request names no `elements` for it.
      for (const { task, elements } of parts) {
        const reply = await connection.call(`task.${action}`, {
          taskId: task.taskId,
          ...(elements && elements !== task.request.env.MESOZOO_INDEX && { elements }),
          ...(await fields()),
        });
        done.push(reply);
        if ('alreadyRetried' in reply) reportRetried(context, Number(reply.alreadyRetried));
        // A retry is a new task, with a number of its own.
        const number = formatTaskNumber(action === 'retry' ? reply : task);
        if (action === 'retry' && (task.request.stdin ?? task.request.terminal) !== undefined)
          context.report(
            `mesozoo: the task's stdin was not saved; to provide input, run: mesozoo attach ${number}`,
          );
        if (!context.json) context.print(`${number} ${task.name} ${formatState(reply.state)}\n`);
      }
    } catch (error) {
      // Continue with the other tasks after a definite error. Any other error means that the
      // cluster is unavailable.
      if (words.length === 1 || !(error instanceof MesozooError && error.definite)) throw error;
      failed = true;
      context.report(`mesozoo: ${await abbreviateTaskIds(connection, error.message)}`);
    }
  }
  if (context.json) context.printJson(done);
  return failed ? exitCodes.failed : exitCodes.ok;
}

async function runInBulk(
  { context, action, fields }: ActionRun,
  words: readonly string[],
  options: SelectorOptions,
): Promise<number> {
  const { connection } = context;
  const filters = await buildFilters(connection, action, words, options);
  const sendAll = async (more: BulkFields) => {
    const replies: TaskReplies['bulk'][] = [];
    for (const filter of filters)
      replies.push(
        await connection.call(
          'task.bulk',
          { do: action, ...filter, ...(await fields()), ...more },
          BULK_REQUEST,
        ),
      );
    return replies;
  };
  const sum = (replies: readonly TaskReplies['bulk'][]) =>
    replies.reduce((all, { count }) => all + count, 0);
  // The cluster has held these tasks only to get this answer, so we do not ask again.
  const isConfirmed = options.yes === true || (action === 'release' && options.cause !== undefined);
  const matchCount = isConfirmed ? 0 : sum(await sendAll({ dryRun: true }));
  if (matchCount > UNCONFIRMED_MAX && !(await confirm(context, `${action} ${matchCount} tasks?`))) {
    context.report(`mesozoo: ${matchCount} tasks match; nothing was changed. Add --yes to confirm`);
    return exitCodes.failed;
  }
  const replies = await sendAll({});
  const count = sum(replies);
  const taskIds = replies.flatMap((reply) => reply.taskIds);
  const sparedServices = [...new Set(replies.flatMap((reply) => reply.sparedServices ?? []))];
  if (context.json)
    context.printJson({ count, taskIds, ...(sparedServices.length > 0 && { sparedServices }) });
  else context.print(`${action}: ${pluralize(count, 'task')}\n`);
  if (sparedServices.length > 0) context.report(`mesozoo: ${formatSparedServices(sparedServices)}`);
  const alreadyRetried = replies.reduce((all, reply) => all + (reply.alreadyRetried ?? 0), 0);
  if (alreadyRetried > 0) reportRetried(context, alreadyRetried);
  for (const { skipped } of replies)
    if (skipped !== undefined)
      context.report(
        `mesozoo: ${skipped.count} skipped: ${await abbreviateTaskIds(connection, skipped.reason)}`,
      );
  return count === 0 && replies.some(({ skipped }) => skipped) ? exitCodes.failed : exitCodes.ok;
}

function reportRetried(context: Context, count: number): void {
  context.report(`mesozoo: ${count} skipped: retried already`);
}

async function buildFilters(
  connection: Connection,
  action: ActionRun['action'],
  words: readonly string[],
  { state, queue, user, agent, since, all, search, cause }: SelectorOptions,
): Promise<BulkFields[]> {
  if (search !== undefined) return [{ search }];
  const common = {
    ...(state !== undefined && { states: state }),
    ...(queue !== undefined && { queue }),
    ...(user !== undefined && { owner: user }),
    ...(agent !== undefined && { agentId: (await findAgent(connection, agent)).agentId }),
    ...(since !== undefined && { sinceMs: since }),
    ...(cause !== undefined && { cause }),
  };
  const filters: BulkFields[] = words.length === 0 ? [common] : [];
  for (const word of words) {
    const named = isPattern(word) ? undefined : await findTask(connection, word);
    const task = named && action === 'retry' ? await findWholeRun(connection, word, named) : named;
    // With --state or --agent, an array stands for its elements: `kill sweep --state queued` kills
    // those that still wait. Otherwise a name selects all tasks of that name, and a number or id
    // selects one.
    if (task?.array !== undefined && all !== true && (state ?? agent) !== undefined) {
      const { taskId } = action === 'retry' ? task : await findLiveTask(connection, word);
      filters.push({ ...common, array: taskId });
    } else if (task === undefined || task.name === word) filters.push({ ...common, name: word });
    else if (/_\d+$/.test(task.taskId))
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${word} is an array element, which cannot be combined with a filter or pattern`,
      );
    else filters.push({ ...common, numbers: [task.number] });
  }
  return filters;
}
