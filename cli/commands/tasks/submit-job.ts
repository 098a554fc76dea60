/** `mesozoo submit -f JOB`: submits the tasks of a job file, and follows them. */

import type { Command } from 'commander';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { type Context, waitForReader } from '../../core/context.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { formatState } from '../../format/labels.ts';
import { printFiles } from '../../sources/send.ts';
import type { Job } from '../../tasks/jobs/job.ts';
import { createJobPrinter, runJob, submitTasks } from '../../tasks/jobs/run.ts';
import { buildSourceFields, type SourceOptions } from '../../tasks/options/source-options.ts';
import {
  createSubmitEnvironment,
  fetchOwnerAccount,
  type SubmitEnvironmentOptions,
} from '../../tasks/options/submit-environment.ts';
import { warnOfUnenforcedLimits } from '../../tasks/options/unenforced-limits.ts';

export interface JobOptions extends SubmitEnvironmentOptions, SourceOptions {
  readonly detach?: boolean;
  readonly dryRun?: boolean;
  readonly notify?: string;
}

/** The options that are allowed with --file. */
const JOB_FILE_OPTIONS = [
  ...['file', 'detach', 'dryRun', 'notify', 'export', 'secret', 'cwd', 'include'],
  ...['source', 'install', 'installInput'],
  ...['nats', 'cluster', 'context', 'config', 'json'],
];

/** Fails the command if it has an option for a single task, other than those in `allowed`. */
export function rejectTaskOptions(command: Command, allowed: readonly string[] = []): void {
  const unsupported = command.options.find(
    (option) =>
      command.getOptionValueSource(option.attributeName()) === 'cli' &&
      ![...JOB_FILE_OPTIONS, ...allowed].includes(option.attributeName()),
  );
  if (unsupported !== undefined)
    command.error(
      `error: ${unsupported.long ?? unsupported.short} cannot be used with --file; set it for each task in the file`,
    );
}

export async function submitFile(
  deps: CommandDeps,
  command: Command,
  file: string,
  options: JobOptions,
): Promise<void> {
  rejectTaskOptions(command);
  // Loaded lazily: these modules need the request schemas, which a plain `submit` does not.
  const { readJob } = await import('../../tasks/jobs/job.ts');
  const { prepareJob } = await import('../../tasks/jobs/check.ts');
  const read = readJob(file, buildSourceFields(options));
  await runWithCluster(deps, command, async (context) => {
    const account = await fetchOwnerAccount(context.connection, context.env);
    const submitEnvironment = createSubmitEnvironment(context, options, account);
    const job = await prepareJob(context, read, submitEnvironment, options);
    await warnOfUnenforcedLimits(
      context,
      job.tasks.map(({ request }) => request),
    );
    if (options.dryRun === true) {
      submitEnvironment.cleanUp();
      printFiles(context, job.snapshots);
      if (context.json) context.printJson(job.tasks.map(({ name }) => ({ name })));
      else context.print(`${file} is valid; no tasks were submitted\n`);
      return exitCodes.ok;
    }
    return submitAndFollowJob(context, job, options, submitEnvironment.cleanUp).finally(
      submitEnvironment.cleanUp,
    );
  });
}

/**
 * Ctrl-C rolls back a job that is still being submitted, and detaches from one that is fully
 * submitted.
 */
async function submitAndFollowJob(
  context: Context,
  job: Job,
  { detach }: JobOptions,
  onSubmitted: () => void,
): Promise<number> {
  const { connection } = context;
  const sending = new AbortController();
  const detached = Promise.withResolvers<number>();
  let isSubmitted = false;
  const leave = () => {
    context.report('mesozoo: the tasks keep running; see: mesozoo ps');
    detached.resolve(signalToExitCode('SIGINT'));
  };
  const interrupts = context.onInterrupt(() =>
    isSubmitted || sending.signal.aborted ? leave() : sending.abort(),
  );
  const submitted = () => {
    onSubmitted();
    isSubmitted = true;
    // Ctrl-C came after the last task was sent, too late for a rollback, so it detaches instead.
    if (sending.signal.aborted) leave();
  };
  const run = async () => {
    if (detach === true) {
      const tasks = await submitTasks(connection, job, sending.signal);
      if (context.json) context.printJson(tasks);
      else for (const task of tasks) context.print(`${formatTaskNumber(task)} ${task.name}\n`);
      return exitCodes.ok;
    }
    const printer = createJobPrinter(
      job,
      (output) => void (context.json || context.print(output)),
      (state) => formatState(state, context.coloured),
    );
    let hasGap = false;
    const gap = (message: string) => {
      hasGap = true;
      context.report(message);
    };
    const tasks = await runJob(
      connection,
      job,
      { ...printer, submitted, gap, waitForReader: () => waitForReader(context) },
      sending.signal,
    );
    if (context.json) context.printJson(tasks);
    const hasSucceeded = tasks.every((task) => task.state === 'TASK_FINISHED');
    return hasSucceeded && !hasGap ? exitCodes.ok : exitCodes.failed;
  };
  return Promise.race([run(), detached.promise]).finally(() => interrupts.stop());
}
