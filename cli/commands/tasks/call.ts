/** `mesozoo call FUNCTION [INPUT]`: calls a function that a worker serves. */

import type { Command } from 'commander';
import { parseQualifiedName, qualifyName } from '#protocol/auth/owned-names.ts';
import type { Throttle } from '#protocol/tasks/spec/throttle.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import { parseInteger, parseSecondsOption } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { JSON_ARGUMENT_HELP, readJsonArgument } from '../../core/json-argument.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatTable } from '../../format/table.ts';
import { formatCallError } from '../../tasks/call-outcome.ts';
import {
  addRetryOptions,
  buildRetry,
  type RetryOptions,
} from '../../tasks/options/retry-options.ts';
import {
  addWaitOptions,
  buildWaitFields,
  type WaitOptions,
} from '../../tasks/options/start-options.ts';
import { addThrottleOption } from '../../tasks/options/throttle-option.ts';
import { SUBMIT, submitUnlessInterrupted, waitForResults } from '../../tasks/requests.ts';
import { reportTaskEnd } from '../../tasks/task-end.ts';

interface Options extends RetryOptions, WaitOptions {
  readonly detach?: boolean;
  readonly key?: string;
  readonly priority?: number;
  readonly timeout?: number;
  readonly throttle?: Throttle;
}

/** After this time, the user learns what the call waits for. */
const PATIENCE_SECONDS = 3;

export function addCall(program: Command, deps: CommandDeps): void {
  const command = program
    .command('call')
    .description('call a function of a worker and print its result, or list the functions')
    .argument('[function]', "its name (NAME@USER for another user's)")
    .argument('[input]', JSON_ARGUMENT_HELP)
    .option('-d, --detach', "print the call's number and do not wait")
    .option('-k, --key <key>', 'idempotency key: calling with it again returns the same call')
    .option('--priority <number>', 'higher goes first', parseInteger)
    .option('--timeout <time>', 'time limit per attempt: 30, 90s, 5m, 1h', parseSecondsOption)
    .addHelpText(
      'after',
      `
The function's definition has the defaults of the time limit, the retries and the throttle. A call is a task: it goes on
after Ctrl-C, and ps, logs, explain, kill and retry take its number.

Examples:
  mesozoo call
  mesozoo call resize '{"id": 7}'
  mesozoo call report @input.json --detach --begin 22:00`,
    );
  addThrottleOption(addRetryOptions(addWaitOptions(command), 'call'));
  setAction(
    deps,
    command,
    (context, name: string | undefined, input: string | undefined, options: Options) =>
      name === undefined ? listFunctions(context) : runCall(context, name, input, options),
  );
}

async function runCall(
  context: Context,
  name: string,
  inputWord: string | undefined,
  options: Options,
): Promise<number> {
  const { connection } = context;
  const request: SubmitInput = {
    name: parseQualifiedName(name).name,
    function: name,
    input:
      inputWord === undefined ? undefined : await readJsonArgument(context, inputWord, 'input'),
    ...(await buildWaitFields(connection, options, undefined)),
    idempotencyKey: options.key,
    priority: options.priority,
    timeoutSeconds: options.timeout,
    throttle: options.throttle,
    retry: buildRetry(options),
  };
  const submitted = await submitUnlessInterrupted(context, request);
  const { taskId, number } = submitted;
  if (options.detach) return printResult(context, submitted, `${number}\n`);
  let reply = await waitForResults(connection, [taskId], { timeoutSeconds: PATIENCE_SECONDS });
  if (!reply.ended) {
    const { state, summary } = await connection.call('task.explain', { taskId }, SUBMIT);
    if (state !== 'TASK_RUNNING') context.report(`mesozoo: task ${number}: ${sanitize(summary)}`);
    reply = await waitForResults(connection, [taskId], {});
  }
  const task = reply.tasks[0]!;
  const isFinished = task.state === 'TASK_FINISHED';
  if (context.json) context.printJson(task);
  else if (task.state === 'TASK_FAILED' && task.error) {
    context.stderr.write(formatCallError(task.error));
    reportTaskEnd(context, task, `for its output, run: mesozoo logs ${number}`);
  } else if (!isFinished) reportTaskEnd(context, task);
  else if (task.result !== undefined) context.printJson(task.result);
  return isFinished ? exitCodes.ok : exitCodes.failed;
}

async function listFunctions(context: Context): Promise<number> {
  const { connection } = context;
  const { functions } = await readAllPages(connection, 'task.functions', {});
  if (functions.length === 0 && !context.json) {
    context.report(
      'There are no functions. List a file that exports one in the functions of a service.',
    );
    return exitCodes.ok;
  }
  const table = formatTable(
    [
      { title: 'FUNCTION', value: ({ name, owner }) => qualifyName(name, owner, connection.owner) },
      { title: 'KIND', value: ({ isWorkflow }) => (isWorkflow ? 'workflow' : 'function') },
      { title: 'SERVICE', value: ({ service }) => service },
      { title: 'WORKERS', align: 'right', value: ({ workers }) => workers },
      { title: 'QUEUED', align: 'right', value: ({ queued }) => queued },
    ],
    functions,
  );
  return printResult(context, functions, table);
}
