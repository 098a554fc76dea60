/**
 * srun(1). Inside a job it runs a step on the job's resources; outside, it submits a one-step job
 * and waits for it.
 */
import { basename } from 'node:path';
import { formatFailure } from '../../../protocol/tasks/text/format-result.ts';
import { createContext } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { withInput } from '../../tasks/attached/requested-input.ts';
import { runSession } from '../../tasks/attached/session.ts';
import { taskToExitCode } from '../../tasks/task-end.ts';
import { failUsage, type SlurmCommand, type SlurmContext } from '../command.ts';
import type { Options } from '../getopt.ts';
import { toJobState } from '../job.ts';
import {
  IGNORED_JOB_OPTIONS,
  JOB_OPTIONS,
  REFUSED_JOB_OPTIONS,
  warnAboutIgnored,
} from '../job-options.ts';
import { JOB_DIRECTORY_VARIABLE } from '../prologue.ts';
import { buildStepVariables } from '../steps/layout.ts';
import { submitJob } from '../submission.ts';

/** Options that are passed on to the srun that runs inside the new job. */
const STEP_OPTIONS = ['label', 'input', 'output', 'error', 'kill-on-bad-exit', 'unbuffered'];
const MULTI_TASK_OPTIONS = ['ntasks', 'nodes', 'ntasks-per-node', 'tasks-per-node', 'nodelist'];

export const srun: SlurmCommand = {
  usage: 'srun [OPTIONS] PROGRAM [ARGUMENTS]',
  options: `${JOB_OPTIONS} exact jobid= K|kill-on-bad-exit? l|label overlap pty r|relative= u|unbuffered`,
  // `serve-steps` is not a Slurm option; only the prologue uses it.
  ignored: `${IGNORED_JOB_OPTIONS} accel-bind= bcast? compress? cpu-bind= cpu_bind= X|disable-status epilog= I|immediate?
    mpi= msg-timeout= E|preserve-env prolog= quit-on-interrupt resv-ports? slurmd-debug= task-epilog= task-prolog=
    T|threads= W|wait= x11? serve-steps`,
  refused: REFUSED_JOB_OPTIONS,
  endsAtOperand: true,
  async run(call, options, words) {
    const { env } = call.platform;
    const isInJob = env[JOB_DIRECTORY_VARIABLE] !== undefined;
    if (isInJob && options.has('serve-steps'))
      return (await import('../steps/server.ts')).serveSteps(env);
    if (words.length === 0) failUsage('No command given to execute, for example: srun hostname');
    if (options.has('jobid') && !(isInJob && options.get('jobid') === env.SLURM_JOB_ID))
      failUsage('--jobid: a step can only be started from inside its job');
    warnAboutIgnored(call, options);
    return isInJob
      ? (await import('../steps/step.ts')).runStep(call, options, words)
      : runJob(call, options, words);
  },
};

async function runJob(
  call: SlurmContext,
  options: Options,
  words: readonly string[],
): Promise<number> {
  const context = createContext(call.platform, await call.connect(), false);
  const name = options.get('job-name') || basename(words[0]!);
  const pty = options.has('pty') && context.terminal !== undefined;
  const { name: _, ...input } = withInput(context, { name }, { pty });
  const passed = options.all.filter((option) => STEP_OPTIONS.includes(option.name));
  // A single task without step options runs directly as the job's process.
  const isPlain =
    pty ||
    (passed.length === 0 &&
      MULTI_TASK_OPTIONS.every((option) => (options.get(option) ?? '1') === '1'));
  const flags = passed.map((option) => `--${option.name}${option.value && `=${option.value}`}`);
  const submitted = await submitJob(call, {
    name,
    options,
    command: words[0]!,
    words: isPlain ? words : ['srun', ...flags, '--', ...words],
    variables: isPlain && !pty ? buildStepVariables(0, [1]) : undefined,
    fields: { ...input, requeue: false },
  });
  if (submitted === undefined) return 0;
  const task = await runSession(context, submitted, {
    ranks: [0],
    input: input.stdin && context.piped,
    isTerminal: pty,
  });
  if (task === 'detached') return signalToExitCode('SIGINT');
  if (task.state !== 'TASK_FINISHED')
    call.report(`error: job ${task.number} ${toJobState(task)}: ${formatFailure(task)}`);
  return taskToExitCode(task);
}
