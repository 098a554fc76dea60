/** How `kill`, `hold`, `release`, `change` and `retry` choose their tasks: by id or name, or all that a filter names. */

import type { Command } from 'commander';
import { MesozooError } from '../../protocol/core/errors.ts';
import type { TaskReplies } from '../../protocol/tasks/task-api.ts';
import type { TaskState } from '../../protocol/tasks/task-states.ts';
import type { AskOptions, Connection } from '../../runtime/nats/client-connection.ts';
import { findAgent } from '../core/agent-lookup.ts';
import { states } from '../core/arguments.ts';
import type { Context } from '../core/context.ts';
import { exitCodes } from '../core/exit-codes.ts';
import { addClusterOptions } from '../core/options.ts';
import { type CommandDeps, runWithCluster } from '../core/run-command.ts';
import { choose } from './choice.ts';
import { findLiveTask, findTask } from './lookup.ts';

/** What is done to the tasks: the request of this name for one of them, `many` for several. */
export interface Deed<Options> {
  readonly name: 'kill' | 'hold' | 'release' | 'change' | 'retry';
  readonly description: string;
  /** Of both requests, beside those that choose; asked for once for each request. */
  readonly fields?: (options: Options, connection: Connection) => object | Promise<object>;
}

interface ChoiceOptions {
  readonly all?: boolean;
  readonly state?: readonly TaskState[];
  readonly queue?: string;
  readonly user?: string;
  readonly agent?: string;
  readonly since?: number;
  readonly search?: string;
  readonly yes?: boolean;
}

interface Run {
  readonly context: Context;
  readonly deed: Deed<never>['name'];
  readonly fields: () => Promise<object | undefined>;
}

/** More at once are asked about. */
const UNASKED_MAX = 10;
/** A hundred thousand tasks take seconds, and a repeat would say that none was left. */
const MANY: AskOptions = { repeatable: true, deadlineMs: 60_000 };

export function addDeed<Options>(
  program: Command,
  deps: CommandDeps,
  { name: deed, description, fields }: Deed<Options>,
): Command {
  const command = program
    .command(deed)
    .description(description)
    .argument('[task...]', 'ids, numbers, names, or patterns of names')
    .option(
      '-s, --state <states>',
      'all in these states; of an array that is named, its elements',
      states,
    )
    .option('--queue <queue>', 'all of this queue')
    .option('-u, --user <owner>', 'all of this user')
    .option('--agent <agent>', 'all on this agent')
    .option(
      '--search <words>',
      "all that the page finds by these: 'state:failed owner:me since:1h'",
    )
    .option('--all', deed === 'retry' ? 'all that did not finish' : 'all that have not ended')
    .option('-y, --yes', `do not ask when there are more than ${UNASKED_MAX}`);
  return addClusterOptions(command).action(
    async (words: string[], options: Options & ChoiceOptions) => {
      const { state, queue, user, agent, since, all, search } = options;
      const hasFilter = (state ?? queue ?? user ?? agent ?? since ?? all) !== undefined;
      if (search !== undefined && (hasFilter || words.length > 0 || search.trim() === ''))
        return command.error(
          'error: --search takes at least one word, and no other choice of tasks',
        );
      const isFiltered = hasFilter || search !== undefined;
      if (words.length === 0 && !isFiltered)
        return command.error(`error: which tasks? For example: mesozoo ${deed} report`);
      return runWithCluster(deps, command, (context) => {
        const run = { context, deed, fields: async () => fields?.(options, context.connection) };
        return isFiltered || words.some(isPattern) ? many(run, words, options) : each(run, words);
      });
    },
  );
}

async function each({ context, deed, fields }: Run, words: readonly string[]): Promise<number> {
  const { connection } = context;
  const done: TaskReplies['kill'][] = [];
  let failed = false;
  for (const word of words) {
    try {
      const { task, elements } = await choose(
        connection,
        word,
        deed === 'retry' ? findTask : findLiveTask,
      );
      if (elements !== undefined && deed !== 'kill' && deed !== 'retry')
        throw new MesozooError(
          'BAD_ARGUMENT',
          `${deed} takes a whole array, or an element that mesozoo ps --array ${task.number} shows`,
        );
      const reply = await connection.ask<TaskReplies['kill']>(
        connection.subjects.task(deed),
        { taskId: task.taskId, ...(elements && { elements }), ...(await fields()) },
        { repeatable: true },
      );
      done.push(reply);
      if (deed === 'retry' && (task.request.stdin ?? task.request.terminal) !== undefined)
        context.note(
          `mesozoo: its input was not kept; if it reads, it waits for mesozoo attach ${reply.taskId}`,
        );
      if (!context.json) context.print(`${task.name} ${reply.taskId} ${reply.state}\n`);
    } catch (error) {
      // One of several is no reason to leave the others alone; without a cluster none is to be had.
      if (words.length === 1 || !(error instanceof MesozooError && error.definite)) throw error;
      failed = true;
      context.note(`mesozoo: ${error.message}`);
    }
  }
  if (context.json) context.printJson(done);
  return failed ? exitCodes.failed : exitCodes.ok;
}

async function many(
  { context, deed, fields }: Run,
  words: readonly string[],
  options: ChoiceOptions,
): Promise<number> {
  const { connection } = context;
  const filters = await filtersOf(connection, deed, words, options);
  const askAll = async (more: object) => {
    const replies: TaskReplies['many'][] = [];
    for (const filter of filters)
      replies.push(
        await connection.ask(
          connection.subjects.task('many'),
          { do: deed, ...filter, ...(await fields()), ...more },
          MANY,
        ),
      );
    return replies;
  };
  const sum = (replies: readonly TaskReplies['many'][]) =>
    replies.reduce((all, { count }) => all + count, 0);
  const meant = options.yes === true ? 0 : sum(await askAll({ dryRun: true }));
  if (meant > UNASKED_MAX && !(await confirmed(context, `${deed} ${meant} tasks?`))) {
    context.note(`mesozoo: ${meant} tasks are meant, and nothing was done; --yes does it`);
    return exitCodes.failed;
  }
  const replies = await askAll({});
  const count = sum(replies);
  if (context.json)
    context.printJson({ count, taskIds: replies.flatMap(({ taskIds }) => taskIds) });
  else context.print(`${deed}: ${count} ${count === 1 ? 'task' : 'tasks'}\n`);
  for (const { leftOut } of replies)
    if (leftOut !== undefined) context.note(`mesozoo: ${leftOut.count} left out; ${leftOut.why}`);
  return count === 0 && replies.some(({ leftOut }) => leftOut) ? exitCodes.failed : exitCodes.ok;
}

async function filtersOf(
  connection: Connection,
  deed: Run['deed'],
  words: readonly string[],
  { state, queue, user, agent, since, all, search }: ChoiceOptions,
): Promise<object[]> {
  if (search !== undefined) return [{ search }];
  const common = {
    ...(state !== undefined && { states: state }),
    ...(queue !== undefined && { queue }),
    ...(user !== undefined && { owner: user }),
    ...(agent !== undefined && { agentId: (await findAgent(connection, agent)).agentId }),
    ...(since !== undefined && { sinceMs: since }),
  };
  const filters: object[] = words.length === 0 ? [common] : [];
  for (const word of words) {
    const task = isPattern(word) ? undefined : await findTask(connection, word);
    if (task?.array !== undefined && all !== true && (state ?? agent) !== undefined) {
      const { taskId } = deed === 'retry' ? task : await findLiveTask(connection, word);
      filters.push({ ...common, array: taskId });
    } else if (task === undefined || task.name === word) filters.push({ ...common, name: word });
    else if (/_\d+$/.test(task.taskId))
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${word} is one element: name it without a filter or pattern`,
      );
    else filters.push({ ...common, numbers: [task.number] });
  }
  return filters;
}

function isPattern(word: string): boolean {
  return /[*?]/.test(word);
}

/** Of a script nobody is there to say so. */
function confirmed({ terminal, stderr }: Context, question: string): Promise<boolean> {
  if (terminal === undefined) return Promise.resolve(false);
  return new Promise((resolve) => {
    stderr.write(`${question} [y/N] `);
    const keys = terminal.onKey((key) => {
      keys.stop();
      stderr.write(`${/\w/.test(key) ? key : ''}\n`);
      resolve(key === 'y' || key === 'Y');
    });
  });
}
