/** `mesozoo submit -- COMMAND…` and `mesozoo submit -f JOB.json`: runs tasks, and waits for them. */

import type { Command } from 'commander';
import { nameFor } from '../../../protocol/core/typed-values.ts';
import type { PlanReply } from '../../../protocol/tasks/task-api.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import { howItEnded } from '../../../protocol/tasks/text/end-words.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import {
  countValue,
  environment,
  numberValue,
  seconds,
  sizeMebibytes,
  wholeNumber,
} from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodeOfSignal, exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { type ArrayOptions, arrayValue, linesOf, withArray } from '../../tasks/arrays/arguments.ts';
import { stayWithArray } from '../../tasks/arrays/run.ts';
import { withInput } from '../../tasks/attached/requested-input.ts';
import { stayWith } from '../../tasks/attached/session.ts';
import type { Job } from '../../tasks/jobs/job.ts';
import { jobPrinter, runJob, submitTask, submitTasks } from '../../tasks/jobs/run.ts';
import { callersWorld, type WorldOptions } from '../../tasks/options/callers-world.ts';
import {
  addCheckOptions,
  type CheckOptions,
  checkFields,
} from '../../tasks/options/check-options.ts';
import {
  addContainerOptions,
  type ContainerOptions,
  containerFields,
} from '../../tasks/options/container-options.ts';
import { addLimitOptions, type LimitOptions, limitsOf } from '../../tasks/options/limit-options.ts';
import { placementValue, resourceValue } from '../../tasks/options/placement-arguments.ts';
import {
  addResultOptions,
  type ResultOptions,
  resultFields,
} from '../../tasks/options/result-options.ts';
import {
  addMachineOptions,
  addWaitOptions,
  constraintsOf,
  type MachineOptions,
  type WaitOptions,
  waitFields,
} from '../../tasks/options/start-options.ts';
import { exitCodeOfTask, stateText } from '../../tasks/words.ts';
import { planText } from './explain.ts';

export interface SubmitOptions
  extends WorldOptions,
    ResultOptions,
    ArrayOptions,
    CheckOptions,
    ContainerOptions,
    LimitOptions,
    MachineOptions,
    WaitOptions {
  readonly file?: string;
  readonly detach?: boolean;
  readonly pty?: boolean;
  readonly dryRun?: boolean;
  readonly name?: string;
  readonly cpus?: number;
  readonly mem?: number;
  readonly disk?: number;
  readonly gpus?: number;
  readonly ports?: number;
  readonly resource?: Readonly<Record<string, number>>;
  readonly exclusive?: boolean;
  readonly requeue?: boolean;
  readonly place?: 'pack' | 'spread';
  readonly nodes?: number;
  readonly tasksPerNode?: number;
  readonly env?: Record<string, string>;
  readonly singleton?: boolean;
  readonly queue?: string;
  readonly priority?: number;
  readonly retry?: number;
  readonly timeout?: number;
  readonly user?: string;
  readonly notify?: string;
  readonly key?: string;
}

/** Each asks for itself. */
const PARTS_SHOWN = 16;
/** Options that mean something for a whole job. */
const WITH_FILE = [
  ...['file', 'detach', 'dryRun', 'notify', 'export', 'secret', 'cwd', 'include'],
  ...['nats', 'cluster', 'context', 'config', 'json'],
];

export function addSubmit(program: Command, deps: CommandDeps): void {
  const command = program
    .command('submit')
    .description('run a command on an agent, print its output, end with its exit code')
    .argument(
      '[command...]',
      'one word is a line for /bin/sh; several are a program and its arguments',
    )
    .option('-f, --file <job>', 'a file of tasks instead, YAML or JSON: dependsOn by name')
    .option('-d, --detach', 'print the id, and do not wait')
    .option('--pty', 'in a terminal, which is this one: for bash, python, top')
    .option('--dry-run', 'only say where it would run, or why it would wait')
    .option('-n, --name <name>', 'of the task (the first word of the command)')
    .option('-u, --user <name>', 'user to run as')
    .option('-k, --key <key>', 'the same key again finds the same task')
    .optionsGroup('Resources and limits:')
    .option('-c, --cpus <number>', 'cpus (1)', numberValue)
    .option(
      '-m, --mem <size>',
      'memory: MiB, or with a unit, 1.5g (its part of the machine, and no limit)',
      sizeMebibytes,
    )
    .option('--disk <size>', 'disk: MiB, or with a unit', sizeMebibytes)
    .option('--gpus <count>', 'gpus', wholeNumber)
    .option('--ports <count>', 'how many ports', wholeNumber)
    .option('--resource <NAME=AMOUNT>', 'of a name of your own: licence=1', resourceValue);
  addLimitOptions(command);
  addMachineOptions(command.optionsGroup('Where:'))
    .option('--exclusive', 'on an agent that it has for itself')
    .option('--place <how>', 'pack onto full agents, or spread over empty ones', placementValue)
    .option('--nodes <count>', 'on so many agents at the same time, or not at all', countValue)
    .option('--tasks-per-node <count>', 'so many times on each of them (1)', countValue)
    .optionsGroup('Many times:')
    .option(
      '--array <indices>',
      'once for each: 1-500, 1-500%20 (20 at one time), 1,3,5-9',
      arrayValue,
    )
    .option('--each <file>', 'once for each line of a file', linesOf)
    .option('--at-once <count>', 'so many elements of an array at one time', countValue)
    .optionsGroup('Environment and directory:')
    .option(
      '--env <NAME=VALUE>',
      'one more variable; may be repeated',
      environment(deps.surroundings.env),
    )
    .option('--export <names>', 'your variables that it gets: ALL, NONE, or names (ALL)')
    .option(
      '--secret <variable>',
      'NAME of yours, or NAME=@FILE: its value is in no znode, listing or log; may be repeated',
      (word: string, before: readonly string[] = []) => [...before, word],
    )
    .option('--cwd <dir>', 'where it starts, by that name on any agent (where you are)')
    .option('--no-cwd', 'it starts in an empty directory of its own, on any agent')
    .option('--include <file...>', 'small files that it finds there');
  addContainerOptions(command.optionsGroup('In a container:'));
  addWaitOptions(command.optionsGroup('When, and how often:'))
    .option('--singleton', 'not at the same time as another task of its name')
    .option('-q, --queue <queue>', 'queue (default)')
    .option('--priority <number>', 'greater goes first within its queue', wholeNumber)
    .option('--retry <attempts>', 'tries at most (1)', wholeNumber)
    .option('--no-requeue', 'a try that is lost with its machine counts as one')
    .option('--timeout <time>', 'of one try: 30, 90s, 5m, 1h', seconds)
    .option('--notify <url>', 'its end is POSTed there as JSON; the URL is kept secret')
    .passThroughOptions()
    .addHelpText(
      'after',
      `
It starts in the directory where you are, with your environment, on an agent that has this very directory.
Ctrl-C interrupts the task (SIGINT), a second one kills it, a third one leaves it. A terminal that closes leaves it
running: mesozoo attach TASK returns to it. What is piped in is its standard input; </dev/null gives it none, and
with --detach it has none.

Rules of --where, over an agent's attributes and its host: rack=r1, rack=r1,r2, rack!=r1,
host~web.*, ssd (has one), rack:unique (no two of this name), rack:2 (two at most).

Examples:
  mesozoo submit -- echo hi
  mesozoo submit --cpus 0.5 --mem 1g --name count -- 'seq 1000 | wc -l'
  mesozoo submit --dry-run --cpus 16 --where gpu=a100 -- python3 train.py
  mesozoo submit --nodes 2 -- 'echo part $MESOZOO_RANK of $MESOZOO_PARTS on $MESOZOO_HOSTS'
  seq 9 | mesozoo submit -- sort -r

Arrays, where {} stands for the value, and $MESOZOO_INDEX for the index:
  mesozoo submit --array 1-20%5 -- 'echo element $MESOZOO_INDEX'
  mesozoo submit -- wc -c {} ::: /etc/hosts /etc/passwd

With files of your own, build.sh, report.sh and job.json here:
  mesozoo submit --retry 3 --timeout 5m -e STAGE=test -- ./build.sh --all
  mesozoo submit --detach --depends-on count -- sh report.sh
  mesozoo submit --include report.sh -- sh report.sh
  mesozoo submit -f job.json`,
    );
  addResultOptions(command.optionsGroup('Files:'), deps.surroundings.env);
  addCheckOptions(command.optionsGroup('Health and readiness:'));
  addClusterOptions(command.optionsGroup('Options:')).action(
    async (words: string[], options: SubmitOptions) => {
      if ((options.file ?? options.image) === undefined && words.length === 0)
        return command.error('error: give a command, for example: mesozoo submit -- echo hi');
      if (options.file !== undefined && words.length > 0)
        return command.error('error: give a command or --file, not both');
      return options.file === undefined
        ? runWithCluster(deps, command, (context) => submitCommand(context, words, options))
        : submitFile(deps, command, options.file, options);
    },
  );
}

async function submitCommand(
  context: Context,
  words: readonly string[],
  options: SubmitOptions,
): Promise<number> {
  const { connection } = context;
  const wanted = await requestOf(connection, words, options);
  const world = callersWorld(context, options);
  const described = world.of(wanted);
  const request = withInput(context, described, options);
  if (options.dryRun === true) return planCommand(context, request).finally(world.leave);
  const { taskId, state } = await submitTask(connection, request).finally(world.leave);
  const { parts } = gangOf(options) ?? { parts: 1 };
  if (options.detach === true) {
    if (context.json) context.printJson({ taskId, state });
    else context.print(`${taskId}\n`);
    return exitCodes.ok;
  }
  if (options.output !== undefined && context.stderr.isTTY === true)
    context.note(`mesozoo: its output goes to ${options.output}; mesozoo logs -f ${taskId}`);
  if (wanted.array !== undefined) return stayWithArray(context, taskId);
  if (parts > PARTS_SHOWN)
    context.note(
      `mesozoo: this is the output of the first ${PARTS_SHOWN} parts; of another: mesozoo logs --rank N ${taskId}`,
    );
  const task = await stayWith(context, taskId, {
    ranks: Array.from({ length: Math.min(parts, PARTS_SHOWN) }, (_, rank) => rank),
    input: request.stdin && context.piped,
    isTerminal: request.terminal !== undefined,
  });
  if (task === 'left') return exitCodeOfSignal('SIGINT');
  if (context.json) context.printJson(task);
  else if (task.state !== 'TASK_FINISHED')
    context.note(`mesozoo: ${task.name} ${taskId} ${task.state}: ${howItEnded(task)}`);
  else if (task.message !== undefined)
    context.note(`mesozoo: ${task.name} ${taskId} ${task.state}: ${task.message}`);
  return exitCodeOfTask(task);
}

/** Ends with 0 also where it would wait: the question was answered. */
async function planCommand(context: Context, request: SubmitInput): Promise<number> {
  const { connection } = context;
  const subject = connection.subjects.task('plan');
  const reply = await connection.ask<PlanReply>(subject, request, { repeatable: true });
  if (context.json) context.printJson(reply);
  else context.print(planText(reply));
  return exitCodes.ok;
}

/** Rejects with NO_TASK and NO_AGENT for what the options name in vain. */
export async function requestOf(
  connection: Connection,
  typed: readonly string[],
  options: SubmitOptions,
): Promise<SubmitInput> {
  const { words, array } = withArray(typed, options);
  const { cpus, mem, disk = 0, gpus = 0, ports = 0 } = options;
  const optional = <Value>(field: string, value: Value | undefined) =>
    value === undefined ? {} : { [field]: value };
  return {
    name: options.name ?? nameFor(words.length > 0 ? words : [options.image ?? '']),
    ...(words.length === 1 && !options.entrypoint
      ? { command: words[0] }
      : words.length > 0 && { argv: [...words] }),
    ...containerFields(options),
    resources: {
      ...options.resource,
      ...optional('cpus', cpus),
      ...optional('mem', mem),
      disk,
      gpus,
      ports,
    },
    ...optional('env', options.env),
    ...resultFields(options),
    ...optional('array', array),
    ...optional('limits', limitsOf(options)),
    ...(await waitFields(connection, options)),
    ...optional('exclusive', options.exclusive),
    ...(options.requeue === false && { requeue: false }),
    ...optional('singleton', options.singleton),
    ...optional('queue', options.queue),
    ...optional('constraints', await constraintsOf(connection, options)),
    ...optional('placement', options.place),
    ...optional('gang', gangOf(options)),
    ...optional('priority', options.priority),
    ...(options.retry !== undefined && { retry: { attempts: options.retry } }),
    ...optional('timeoutSeconds', options.timeout),
    ...checkFields(options),
    ...optional('notify', options.notify),
    ...optional('user', options.user),
    ...optional('idempotencyKey', options.key),
  };
}

function gangOf({ nodes, tasksPerNode }: SubmitOptions): SubmitInput['gang'] {
  if (nodes === undefined && tasksPerNode === undefined) return undefined;
  const perAgent = tasksPerNode ?? 1;
  return { parts: (nodes ?? 1) * perAgent, perAgent };
}

async function submitFile(
  deps: CommandDeps,
  command: Command,
  file: string,
  options: SubmitOptions,
): Promise<void> {
  const stray = command.options.find(
    (option) =>
      command.getOptionValueSource(option.attributeName()) === 'cli' &&
      !WITH_FILE.includes(option.attributeName()),
  );
  if (stray !== undefined)
    command.error(
      `error: ${stray.long ?? stray.short} does not go with --file: say it in the file, for each task`,
    );
  // With the schemas of a request, which one that is typed does not need.
  const { readJob } = await import('../../tasks/jobs/job.ts');
  const { checkedJob } = await import('../../tasks/jobs/check.ts');
  const read = readJob(file);
  await runWithCluster(deps, command, async (context) => {
    const { connection } = context;
    const world = callersWorld(context, options);
    const job = await checkedJob(connection, read, world, options.notify);
    if (options.dryRun === true) {
      world.leave();
      if (context.json) context.printJson(job.tasks.map(({ name }) => ({ name })));
      else context.print(`${file} is in order; none of its tasks was submitted\n`);
      return exitCodes.ok;
    }
    return stayWithJob(context, job, options, world.leave).finally(world.leave);
  });
}

/** Ctrl-C takes back a job that is still being sent, and leaves one that is whole. */
async function stayWithJob(
  context: Context,
  job: Job,
  { detach }: SubmitOptions,
  sent: () => void,
): Promise<number> {
  const { connection } = context;
  const sending = new AbortController();
  const left = Promise.withResolvers<number>();
  let isWhole = false;
  const leave = () => {
    context.note('mesozoo: the tasks go on; mesozoo ps');
    left.resolve(exitCodeOfSignal('SIGINT'));
  };
  const interrupts = context.onInterrupt(() =>
    isWhole || sending.signal.aborted ? leave() : sending.abort(),
  );
  const submitted = () => {
    sent();
    isWhole = true;
    if (sending.signal.aborted) leave();
  };
  const run = async () => {
    if (detach === true) {
      const tasks = await submitTasks(connection, job, sending.signal);
      if (context.json) context.printJson(tasks);
      else for (const task of tasks) context.print(`${task.name} ${task.taskId}\n`);
      return exitCodes.ok;
    }
    const printer = jobPrinter(job, (text) => void (context.json || context.print(`${text}\n`)), {
      state: (state) => stateText(state, context.coloured),
      dim: (text) => text,
    });
    const tasks = await runJob(connection, job, { ...printer, submitted }, sending.signal);
    if (context.json) context.printJson(tasks);
    return tasks.every((task) => task.state === 'TASK_FINISHED') ? exitCodes.ok : exitCodes.failed;
  };
  return Promise.race([run(), left.promise]).finally(() => interrupts.stop());
}
