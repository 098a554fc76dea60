/** srun(1): inside a job a step within its resources; outside, a job of one step that is waited for. */
import { basename } from 'node:path';
import { howItEnded } from '../../../protocol/tasks/text/end-words.ts';
import { contextOf } from '../../core/context.ts';
import { exitCodeOfSignal } from '../../core/exit-codes.ts';
import { withInput } from '../../tasks/attached/requested-input.ts';
import { stayWith } from '../../tasks/attached/session.ts';
import { exitCodeOfTask } from '../../tasks/words.ts';
import { type Call, refuse, type SlurmCommand } from '../call.ts';
import type { Options } from '../getopt.ts';
import { stateOf } from '../job.ts';
import { IGNORED_JOB_OPTIONS, JOB_OPTIONS, nameIgnored } from '../job-options.ts';
import { JOB_DIRECTORY_VARIABLE } from '../prologue.ts';
import { stepVariables } from '../steps/layout.ts';
import { submitJob } from '../submission.ts';

/** Passed on to the srun that runs in the new job. */
const OF_THE_STEP = ['label', 'input', 'output', 'error', 'kill-on-bad-exit', 'unbuffered'];
const OF_SEVERAL_TASKS = ['ntasks', 'nodes', 'ntasks-per-node', 'tasks-per-node', 'nodelist'];

export const srun: SlurmCommand = {
  usage: 'srun [OPTIONS] PROGRAM [ARGUMENTS]',
  options: `${JOB_OPTIONS} exact jobid= K|kill-on-bad-exit? l|label overlap pty r|relative= u|unbuffered`,
  // The last is ours, for the prologue alone.
  ignored: `${IGNORED_JOB_OPTIONS} accel-bind= bcast? compress? cpu-bind= cpu_bind= X|disable-status epilog= I|immediate?
    mpi= msg-timeout= E|preserve-env prolog= quit-on-interrupt resv-ports? slurmd-debug= task-epilog= task-prolog=
    T|threads= W|wait= x11? serve-steps`,
  endsAtOperand: true,
  async run(call, options, words) {
    const { env } = call.surroundings;
    const isInJob = env[JOB_DIRECTORY_VARIABLE] !== undefined;
    if (isInJob && options.has('serve-steps'))
      return (await import('../steps/server.ts')).serveSteps(env);
    if (words.length === 0) refuse('No command given to execute, for example: srun hostname');
    if (options.has('jobid') && !(isInJob && options.get('jobid') === env.SLURM_JOB_ID))
      refuse('--jobid: a step can only be started from inside its job');
    nameIgnored(call, options);
    return isInJob
      ? (await import('../steps/step.ts')).runStep(call, options, words)
      : runJob(call, options, words);
  },
};

async function runJob(call: Call, options: Options, words: readonly string[]): Promise<number> {
  const context = contextOf(call.surroundings, await call.connect(), false);
  const name = options.get('job-name') || basename(words[0]!);
  const pty = options.has('pty') && context.terminal !== undefined;
  const { name: _, ...input } = withInput(context, { name }, { pty });
  const passed = options.all.filter((option) => OF_THE_STEP.includes(option.name));
  // One plain task is the job's own process.
  const isPlain =
    pty ||
    (passed.length === 0 &&
      OF_SEVERAL_TASKS.every((option) => (options.get(option) ?? '1') === '1'));
  const flags = passed.map((option) => `--${option.name}${option.value && `=${option.value}`}`);
  const submitted = await submitJob(call, {
    name,
    options,
    command: words[0]!,
    words: isPlain ? words : ['srun', ...flags, '--', ...words],
    variables: isPlain && !pty ? stepVariables(0, [1]) : undefined,
    fields: { ...input, requeue: false },
  });
  if (submitted === undefined) return 0;
  const task = await stayWith(context, submitted.taskId, {
    ranks: [0],
    input: input.stdin && context.piped,
    isTerminal: pty,
  });
  if (task === 'left') return exitCodeOfSignal('SIGINT');
  if (task.state !== 'TASK_FINISHED')
    call.note(`error: job ${task.number} ${stateOf(task)}: ${howItEnded(task)}`);
  return exitCodeOfTask(task);
}
