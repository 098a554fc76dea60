/** `mesozoo workflow`: starts, lists and controls the runs of users' statecharts. */

import { type Command, Option } from 'commander';
import { qualifyName } from '#protocol/auth/owned-names.ts';
import { ignoreCodes, MesozooError } from '#protocol/core/errors.ts';
import { pluralize } from '#protocol/core/format.ts';
import { type RunReference, runStatuses } from '#protocol/workflows/run-views.ts';
import type { WorkflowEvent } from '#protocol/workflows/transitions.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { parseCount, parseSecondsOption } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { JSON_ARGUMENT_HELP, readJsonArgument } from '../../core/json-argument.ts';
import { addClusterOptions } from '../../core/options.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { SUBMIT, waitForTasks } from '../../tasks/requests.ts';
import { listRuns, sendEvent } from '../../workflows/requests.ts';
import type { RunFilter } from '../../workflows/run-types.ts';
import { addSubcommand } from '../services/subcommand.ts';
import { formatRun, formatRunLine, formatRuns, formatWorkflows } from './format-runs.ts';

interface OwnerOption {
  readonly owner?: string;
}

const WORKFLOW_ARGUMENT = ['<workflow>', "its name (NAME@USER for another user's)"] as const;
const OWNER_OPTION = ['--owner <user>', 'who has started the run (default: you)'] as const;
const RUNS_LISTED = 100;

export function addWorkflow(program: Command, deps: CommandDeps): void {
  const parent = addClusterOptions(program.command('workflow'))
    .description('start, watch and control the runs of your statecharts')
    .addHelpText(
      'after',
      `
A workflow is deployed in the functions of a service. A run has the id that you give it, and a number, as any task.

Examples:
  mesozoo workflow start order 17 '{"amount": 250}'
  mesozoo workflow send order 17 APPROVE
  mesozoo workflow show order 17
  mesozoo workflow ls order --state awaiting`,
    );
  const add = (name: string, description: string, examples: readonly string[]) =>
    addSubcommand(parent, name, description, examples);
  const addForRun = (name: string, description: string, examples: readonly string[]) =>
    add(name, description, examples)
      .argument('<workflow>', "the workflow's name, or only the run's number")
      .argument('[id]', "the run's id")
      .option(...OWNER_OPTION);

  const start = add('start', 'start a run, unless you have one with this id', [
    `order 17 '{"amount": 250}'`,
    'order 18 @order.json --wait',
  ])
    .argument(...WORKFLOW_ARGUMENT)
    .argument('<id>', 'an id of your choice')
    .argument('[input]', `the machine's input: ${JSON_ARGUMENT_HELP}`)
    .option('-w, --wait', "wait for the run's end, and print its output");
  setAction(deps, start, startRun);

  const send = add('send', 'send an event to a run; exit with 0 if its machine takes it', [
    'order 17 APPROVE',
    `order 17 '{"type": "REJECT", "reason": "too late"}' --key review-4`,
  ])
    .argument(...WORKFLOW_ARGUMENT)
    .argument('<id>', "the run's id")
    .argument('<event>', `its type, or the whole event: ${JSON_ARGUMENT_HELP}`)
    .option('--key <key>', 'send only one event with this key')
    .option(
      '-t, --timeout <time>',
      'how long to wait for a worker (default: 1m)',
      parseSecondsOption,
    )
    .option(...OWNER_OPTION);
  setAction(deps, send, sendToRun);

  const ls = add('ls', 'list the workflows, or the runs of one', [
    '',
    'order --state awaiting',
    'order --status done',
  ])
    .alias('list')
    .argument('[workflow]', WORKFLOW_ARGUMENT[1])
    .option('--state <state>', 'only runs in this state, such as payment.waiting')
    .addOption(
      new Option('--status <status>', 'default: all that have not ended').choices(runStatuses),
    )
    .option('-n, --limit <count>', `the newest so many (default: ${RUNS_LISTED})`, parseCount);
  setAction(deps, ls, list);

  const show = addForRun('show', "show a run's states, context, steps and transitions", [
    'order 17',
    '1042',
  ]);
  setAction(deps, show, showRun);

  const cancel = addForRun('cancel', "kill a run's steps, and end it", ['order 17']);
  setAction(deps, cancel, cancelRun);

  const retry = addForRun('retry', 'continue a run that an error has stopped', [
    'order 17',
    'order --all',
  ]).option('--all', 'all stopped runs of the workflow that you may control');
  setAction(deps, retry, retryRuns);
}

async function startRun(
  context: Context,
  workflow: string,
  id: string,
  inputWord: string | undefined,
  { wait }: { readonly wait?: boolean },
): Promise<number> {
  const { connection } = context;
  if (inputWord === undefined && /^\s*[{[]/.test(id))
    throw new MesozooError(
      'BAD_ARGUMENT',
      `the id of the run looks like its input: write an id first, as in "mesozoo workflow start ${workflow} ID INPUT"`,
    );
  const input =
    inputWord === undefined ? undefined : await readJsonArgument(context, inputWord, 'input');
  const started = await connection.call('workflow.start', { workflow, id, input }, SUBMIT);
  if (!wait) return printResult(context, started, `${started.number}\n`);
  const { taskId } = started;
  for (;;) {
    const { ended } = await waitForTasks(connection, [taskId], { timeoutSeconds: 3 });
    const run = await connection.call('workflow.get', { taskId }, SUBMIT);
    // A stopped run ends only after somebody has repaired it.
    if (!ended && run.status !== 'stopped') continue;
    if (context.json) context.printJson(run);
    else if (run.output !== undefined) context.printJson(run.output);
    if (run.status === 'done') return exitCodes.ok;
    const cause = run.failure ? `: ${run.failure.name}: ${run.failure.message}` : '';
    context.report(`mesozoo: ${formatRunLine(run)}${cause}`);
    return exitCodes.failed;
  }
}

async function sendToRun(
  context: Context,
  workflow: string,
  id: string,
  word: string,
  { key, timeout, owner }: OwnerOption & { readonly key?: string; readonly timeout?: number },
): Promise<number> {
  const event = (
    /^\s*[{["@]|^-$/.test(word) ? await readJsonArgument(context, word, 'event') : { type: word }
  ) as WorkflowEvent;
  const request = { workflow, id, owner, event, idempotencyKey: key, timeoutSeconds: timeout };
  const reply = await sendEvent(context.connection, request);
  printResult(context, reply, reply.isTaken ? `${formatRunLine(reply.run)}\n` : '');
  if (reply.isTaken) return exitCodes.ok;
  context.report(`mesozoo: the event ${event.type} was ignored: ${formatRunLine(reply.run)}`);
  return exitCodes.failed;
}

async function list(
  context: Context,
  workflow: string | undefined,
  { state, status, limit }: RunFilter & { readonly limit?: number },
): Promise<number> {
  if (workflow === undefined) {
    if ((state ?? status ?? limit) === undefined) return listWorkflows(context);
    throw new MesozooError('BAD_ARGUMENT', 'these options select runs: name their workflow');
  }
  const count = limit ?? RUNS_LISTED;
  const filter = { workflow, state, status, limit: Math.min(count + 1, 1000) };
  const found = [];
  for await (const run of listRuns(context.connection, filter)) if (found.push(run) > count) break;
  const runs = found.slice(0, count);
  printResult(context, runs, runs.length === 0 ? '' : formatRuns(runs));
  if (found.length > count) context.report(`These are the newest ${count}; --limit shows more.`);
  else if (runs.length === 0 && !context.json)
    context.report(`No run matches.${status ? '' : ' For those that have ended: --status done'}`);
  return exitCodes.ok;
}

async function listWorkflows(context: Context): Promise<number> {
  const { connection } = context;
  const { functions } = await readAllPages(connection, 'task.functions', {});
  const workflows = [];
  for (const { name, owner, isWorkflow } of functions) {
    if (!isWorkflow) continue;
    const workflow = qualifyName(name, owner, connection.owner);
    const { definition: _, ...view } = await connection.call('workflow.describe', { workflow });
    workflows.push(view);
  }
  if (workflows.length > 0 || context.json)
    return printResult(context, workflows, formatWorkflows(workflows));
  context.report(
    'There are no workflows. List a file that exports one in the functions of a service.',
  );
  return exitCodes.ok;
}

async function showRun(
  context: Context,
  workflow: string,
  id: string | undefined,
  { owner }: OwnerOption,
): Promise<number> {
  const run = await context.connection.call('workflow.get', toReference(workflow, id, owner));
  return printResult(context, run, formatRun(run));
}

async function cancelRun(
  context: Context,
  workflow: string,
  id: string | undefined,
  { owner }: OwnerOption,
): Promise<number> {
  const { call } = context.connection;
  const reference = toReference(workflow, id, owner);
  const run =
    (await call('workflow.cancel', reference).catch(ignoreCodes('TASK_ENDED'))) ??
    (await call('workflow.get', reference));
  const isEnding = run.status === 'active';
  const text = isEnding ? `run ${run.number} ends when its steps have` : formatRunLine(run);
  return printResult(context, run, `${text}\n`);
}

async function retryRuns(
  context: Context,
  workflow: string,
  id: string | undefined,
  { owner, all }: OwnerOption & { readonly all?: boolean },
): Promise<number> {
  const { connection } = context;
  if (!all) {
    const run = await connection.call('workflow.retry', toReference(workflow, id, owner));
    return printResult(context, run, `${formatRunLine(run)}\n`);
  }
  if (id !== undefined)
    throw new MesozooError('BAD_ARGUMENT', "give a run's id or --all, not both");
  const runs = [];
  for await (const { taskId, ...run } of listRuns(connection, { workflow, status: 'stopped' })) {
    if (owner !== undefined && run.owner !== owner) continue;
    const retried = await connection
      .call('workflow.retry', { taskId })
      .catch(ignoreCodes('TASK_ENDED', 'NOT_ALLOWED'));
    if (retried !== undefined) runs.push(retried);
  }
  return printResult(context, runs, `retried ${pluralize(runs.length, 'run')}\n`);
}

function toReference(
  workflow: string,
  id: string | undefined,
  owner: string | undefined,
): RunReference {
  if (id !== undefined) return { workflow, id, owner };
  if (/^\d+$/.test(workflow)) return { taskId: workflow };
  throw new MesozooError(
    'BAD_ARGUMENT',
    `the run's id is missing; "mesozoo workflow ls ${workflow}" lists them`,
  );
}
