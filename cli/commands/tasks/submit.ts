/**
 * `mesozoo submit -- COMMAND…` and `mesozoo submit -f JOB.json`: submit tasks and wait for them.
 */

import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { MPI_ADVICE, needsMpiGuard, OPEN_MPI_GUARD_EXIT_CODE } from '#protocol/tasks/spec/mpi.ts';
import type { NamedSubmitInput, SubmitInput } from '#protocol/tasks/task-request.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { deriveTaskName } from '#protocol/tasks/text/task-name.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { findIgnoredArgument, printFiles, sendSources, toListing } from '../../sources/send.ts';
import type { Snapshot } from '../../sources/snapshot.ts';
import { type ArrayOptions, extractArray } from '../../tasks/arrays/arguments.ts';
import { waitForArray } from '../../tasks/arrays/run.ts';
import { withInput } from '../../tasks/attached/requested-input.ts';
import { runSession } from '../../tasks/attached/session.ts';
import { buildCheckFields, type CheckOptions } from '../../tasks/options/check-options.ts';
import {
  buildContainerFields,
  type ContainerOptions,
} from '../../tasks/options/container-options.ts';
import { buildFileFields, type FileOptions } from '../../tasks/options/file-options.ts';
import { buildLimits, type LimitOptions } from '../../tasks/options/limit-options.ts';
import type { GpuOption } from '../../tasks/options/placement-arguments.ts';
import { buildRetry, type RetryOptions } from '../../tasks/options/retry-options.ts';
import { explainScript } from '../../tasks/options/script-check.ts';
import { buildSourceFields } from '../../tasks/options/source-options.ts';
import {
  buildConstraints,
  buildWaitFields,
  type HostOptions,
  type WaitOptions,
} from '../../tasks/options/start-options.ts';
import type { StopOptions } from '../../tasks/options/stop-options.ts';
import {
  createSubmitEnvironment,
  fetchOwnerAccount,
} from '../../tasks/options/submit-environment.ts';
import { addSubmitOptions } from '../../tasks/options/submit-options.ts';
import { warnOfUnenforcedLimits } from '../../tasks/options/unenforced-limits.ts';
import { submitUnlessInterrupted } from '../../tasks/requests.ts';
import { reportTaskEnd, taskToExitCode } from '../../tasks/task-end.ts';
import { abbreviateExplanation, formatPlan } from './explain.ts';
import { type JobOptions, submitFile } from './submit-job.ts';

export interface SubmitOptions
  extends JobOptions,
    FileOptions,
    ArrayOptions,
    CheckOptions,
    ContainerOptions,
    LimitOptions,
    HostOptions,
    RetryOptions,
    StopOptions,
    WaitOptions {
  readonly file?: string;
  readonly get?: readonly string[];
  readonly pty?: boolean;
  readonly killOnExit?: boolean;
  readonly name?: string;
  readonly cpus?: number;
  readonly mem?: number;
  readonly disk?: number;
  readonly gpus?: GpuOption;
  readonly ports?: number;
  readonly resource?: Readonly<Record<string, number>>;
  readonly exclusive?: boolean;
  readonly requeue?: boolean;
  readonly unreachableSeconds?: number;
  readonly revocable?: boolean;
  readonly place?: 'pack' | 'spread';
  readonly nodes?: number;
  readonly mpi?: boolean;
  readonly tasksPerNode?: number;
  readonly env?: Record<string, string>;
  readonly singleton?: boolean;
  readonly throttle?: SubmitInput['throttle'];
  readonly queue?: string;
  readonly priority?: number;
  readonly user?: string;
  readonly key?: string;
}

/** The maximum number of ranks whose output is followed; each needs its own requests. */
const RANKS_SHOWN = 16;

export function addSubmit(program: Command, deps: CommandDeps): void {
  const command = program
    .command('submit')
    .description('run a command on an agent, print its output and exit with its code')
    .argument('[command...]', 'a program and its arguments, or one string for /bin/sh')
    .passThroughOptions()
    .addHelpText(
      'after',
      `
The task starts in the current directory, with your environment, on an agent that can see this directory.
With --source, it starts in a copy of the directory, on any agent.
The first Ctrl-C sends SIGINT to the task, the second kills it, and the third detaches. If the terminal closes, the task
keeps running; reconnect with mesozoo attach TASK. Piped input becomes the task's stdin, except with --detach.

--where matches an agent's attributes or host: rack=r1, rack=r1,r2, rack!=r1,r2, host~web.*, ssd (the attribute exists),
!ssd, rack:unique (one task of this name per rack), rack:2 (at most two).

Examples:
  mesozoo submit -- echo hi
  mesozoo submit --cpus 0.5 --mem 1g --name count -- 'seq 1000 | wc -l'
  mesozoo submit --dry-run --cpus 16 --where gpu=a100 -- python3 train.py
  mesozoo submit --nodes 2 -- 'echo rank $MESOZOO_RANK of $MESOZOO_RANKS on $MESOZOO_HOSTS'
  mesozoo submit --source . --install 'npm ci' --get out -- node render.ts
  seq 9 | mesozoo submit -- sort -r

Arrays, where {} is replaced by the value and $MESOZOO_INDEX is the index:
  mesozoo submit --array 1-20%5 -- 'echo element $MESOZOO_INDEX'
  mesozoo submit -- wc -c {} ::: /etc/hosts /etc/passwd

With build.sh, report.sh and job.json in the current directory:
  mesozoo submit --retry 3 --timeout 5m -e STAGE=test -- ./build.sh --all
  mesozoo submit --detach --depends-on count -- sh report.sh
  mesozoo submit --include report.sh -- sh report.sh
  mesozoo submit -f job.json`,
    );
  addSubmitOptions(command, deps).action(async (words: string[], options: SubmitOptions) => {
    if ((options.file ?? options.image) === undefined && words.length === 0)
      return command.error('error: specify a command, for example: mesozoo submit -- echo hi');
    if (options.file !== undefined && words.length > 0)
      return command.error('error: specify a command or --file, not both');
    return options.file === undefined
      ? runWithCluster(deps, command, (context) => runSubmit(context, words, options))
      : submitFile(deps, command, options.file, options);
  });
}

export async function runSubmit(
  context: Context,
  words: readonly string[],
  options: SubmitOptions,
): Promise<number> {
  const { connection } = context;
  const request = await buildRequest(connection, words, options);
  if (options.killOnExit !== true) return submitAndFollow(context, request, options);
  // Loaded lazily: the session client would slow down every other `submit`.
  const { withLease } = await import('../../tasks/lease.ts');
  return withLease(connection, (lease) => submitAndFollow(context, { ...request, lease }, options));
}

async function submitAndFollow(
  context: Context,
  baseRequest: SubmitInput,
  options: SubmitOptions,
): Promise<number> {
  const account = await fetchOwnerAccount(context.connection, context.env);
  const submitEnvironment = createSubmitEnvironment(context, options, account);
  const described = submitEnvironment.apply(baseRequest);
  const results = await createResultFetcher(context, options);
  const { requests, snapshots } = await sendSources(context, [described], options);
  if (snapshots[0]) results?.setSource(snapshots[0], described.cwd);
  const request = withInput(context, requests[0]!, options);
  await warnOfUnenforcedLimits(context, [request]);
  if (options.dryRun === true)
    return runDryRun(context, request, snapshots).finally(submitEnvironment.cleanUp);
  const submitted = await submitUnlessInterrupted(context, request).finally(
    submitEnvironment.cleanUp,
  );
  if (submitted.warning) context.report(`mesozoo: warning: ${submitted.warning}`);
  const number = formatTaskNumber(submitted);
  // In an MPI gang, rank 0 has the output of all.
  const ranks = described.gang?.mpi ? 1 : (request.gang?.ranks ?? 1);
  if (options.detach === true) {
    return printResult(context, submitted, `${number}\n`);
  }
  if (options.output !== undefined && context.stderr.isTTY === true)
    context.report(
      `mesozoo: output goes to ${options.output}; to follow it, run: mesozoo logs -f ${number}`,
    );
  if (baseRequest.array !== undefined)
    return waitForArray(context, submitted, (array) => results?.fetch(array));
  if (ranks > RANKS_SHOWN)
    context.report(
      `mesozoo: showing the output of the first ${RANKS_SHOWN} ranks; for another, run: mesozoo logs --rank N ${number}`,
    );
  const task = await runSession(context, submitted, {
    ranks: Array.from({ length: Math.min(ranks, RANKS_SHOWN) }, (_, rank) => rank),
    input: request.stdin && context.piped,
    isTerminal: request.terminal !== undefined,
    killsOnExit: options.killOnExit,
  });
  if (task === 'detached') return signalToExitCode('SIGINT');
  // The usual hints for these codes would point to the PATH, or to the file's mode.
  const defect = [126, 127].includes(task.exitCode!) ? explainScript(described) : undefined;
  if (context.json) context.printJson(task);
  else if (defect) reportTaskEnd(context, task, `exit code ${task.exitCode}: ${defect}`);
  else if (task.state !== 'TASK_FINISHED') reportTaskEnd(context, task);
  else if (task.message !== undefined) reportTaskEnd(context, task, task.message);
  // A gang without --mpi gets variables that make MPI_Init fail, so that its ranks do not each run
  // alone. Open MPI 5 then exits with this code, and prints nothing that would explain it.
  if (task.exitCode === OPEN_MPI_GUARD_EXIT_CODE && needsMpiGuard(described))
    context.report(`mesozoo: if MPI_Init has failed, ${MPI_ADVICE}`);
  const ignored = task.exitCode && snapshots[0] && findIgnoredArgument(snapshots[0], described);
  if (ignored)
    context.report(
      `mesozoo: ${sanitize(ignored)} is ignored here, so it was not sent with --source`,
    );
  const hasResults = (await results?.fetch(task)) ?? true;
  return taskToExitCode(task) || (hasResults ? exitCodes.ok : exitCodes.failed);
}

async function createResultFetcher(context: Context, { get: paths }: SubmitOptions) {
  if (paths === undefined) return undefined;
  // Loaded lazily, like the code that sends a source.
  const { ResultFetcher } = await import('../../tasks/files/results.ts');
  return new ResultFetcher(context, paths, context.workingDirectory?.().directory() ?? '.');
}

/** Throws BAD_ARGUMENT for an option that would have no effect. */
function checkSourceOptions({ source, install, get, cwd, include, uri }: SubmitOptions): void {
  if (source !== undefined) return;
  if (install !== undefined)
    throw new MesozooError('BAD_ARGUMENT', '--install needs --source, as in: --source .');
  if (get !== undefined && (cwd ?? include ?? uri) === undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      '--get: the task would write to this very directory; to run it in a copy, add --source .',
    );
}

/** Implements --dry-run. Exits with 0 even if the task would have to wait. */
async function runDryRun(
  context: Context,
  request: SubmitInput,
  snapshots: readonly Snapshot[],
): Promise<number> {
  const { connection } = context;
  const reply = await connection.call('task.plan', request);
  printFiles(context, snapshots);
  if (context.json) context.printJson({ ...reply, source: snapshots.map(toListing)[0] });
  else context.print(formatPlan(await abbreviateExplanation(connection, reply)));
  return exitCodes.ok;
}

/**
 * Builds the task request. Rejects with NO_TASK or NO_AGENT if an option refers to an unknown task
 * or agent.
 */
export async function buildRequest(
  connection: Connection,
  typed: readonly string[],
  options: SubmitOptions,
): Promise<NamedSubmitInput> {
  const { words, array } = extractArray(typed, options);
  checkSourceOptions(options);
  const { cpus, mem, disk = 0, gpus, ports = 0 } = options;
  const constraint = gpus?.constraint
    ? [...(options.constraint ?? []), gpus.constraint]
    : options.constraint;
  const optional = <Value>(field: string, value: Value | undefined) =>
    value === undefined ? {} : { [field]: value };
  return {
    name: options.name ?? deriveTaskName(words.length > 0 ? words : [options.image ?? '']),
    ...(words.length === 1 && !options.entrypoint
      ? { command: words[0] }
      : words.length > 0 && { argv: [...words] }),
    ...buildContainerFields(options),
    resources: {
      ...options.resource,
      ...optional('cpus', cpus),
      ...optional('mem', mem),
      disk,
      gpus: gpus?.count ?? 0,
      ports,
    },
    ...optional('env', options.env),
    ...buildFileFields(options),
    ...buildSourceFields(options),
    ...optional('array', array),
    ...optional('limits', buildLimits(options)),
    ...(await buildWaitFields(connection, options, array)),
    ...optional('exclusive', options.exclusive),
    ...(options.requeue === false && { requeue: false }),
    ...optional('unreachableSeconds', options.unreachableSeconds),
    ...optional('revocable', options.revocable),
    ...optional('singleton', options.singleton),
    ...optional('throttle', options.throttle),
    ...optional('queue', options.queue),
    ...optional(
      'constraints',
      await buildConstraints(connection, { ...options, ...(constraint && { constraint }) }),
    ),
    ...optional('placement', options.place),
    ...optional('gang', buildGang(options)),
    ...optional('priority', options.priority),
    ...optional('retry', buildRetry(options)),
    ...optional('timeoutSeconds', options.timeout),
    ...optional('killGraceSeconds', options.grace),
    ...optional('timeoutWarning', options.warning),
    ...buildCheckFields(options),
    ...optional('notify', options.notify),
    ...optional('user', options.user),
    ...optional('idempotencyKey', options.key),
  };
}

function buildGang({ nodes, tasksPerNode, mpi }: SubmitOptions): SubmitInput['gang'] {
  if (nodes === undefined && tasksPerNode === undefined) {
    if (mpi) throw new MesozooError('BAD_ARGUMENT', '--mpi needs --nodes or --tasks-per-node');
    return undefined;
  }
  const perAgent = tasksPerNode ?? 1;
  return { ranks: (nodes ?? 1) * perAgent, perAgent, ...(mpi !== undefined && { mpi }) };
}
