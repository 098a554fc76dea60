/**
 * salloc(1): runs a local command while a job holds resources for it. The job's own process only
 * waits for that command's exit code; srun enters the job as with `--jobid`.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ExecResult } from '#protocol/tasks/exec-api.ts';
import { STEP_VARIABLE } from '#protocol/tasks/spec/signals.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { keepControls } from '../../format/sanitize.ts';
import { followTask } from '../../tasks/stream.ts';
import {
  commandsDirectory,
  requestTask,
  type SlurmCommand,
  type SlurmContext,
} from '../command.ts';
import { Options } from '../getopt.ts';
import { AWAIT_ENTERED_STEPS } from '../interactive/enter-job.ts';
import { readAllocationVariables } from '../interactive/input-variables.ts';
import { cancelJob, waitForStart } from '../interactive/wait-for-start.ts';
import {
  IGNORED_JOB_OPTIONS,
  JOB_OPTIONS,
  REFUSED_JOB_OPTIONS,
  refuseHeterogeneousJob,
  WAITS_FOR_ALL_NODES,
  warnAboutIgnored,
} from '../job-options.ts';
import { buildEntryRequest, JOB_DIRECTORY_VARIABLE } from '../prologue.ts';
import { omitParentVariables, submitJob } from '../request/submission.ts';
import { buildLimitLines, OPEN_FILES_VARIABLE, readOwnLimits } from '../resource-limits.ts';
import type { Environment } from '../steps/current-job.ts';
import { waitOutOutage } from '../steps/resumable-exec.ts';
import { validateStepOptions } from '../steps/step-options.ts';
import { signalName } from '../values.ts';

/** Either side may come first, so both create the pipe. */
const OPEN_PIPE = `pipe="$${JOB_DIRECTORY_VARIABLE}/end"; mkfifo "$pipe" 2>/dev/null`;
/**
 * When the job is cancelled, its own process gets SIGTERM. Its exit would end the job and kill the
 * steps at once, so it first waits for them, and they get their grace period.
 */
const ON_TERM = `${AWAIT_ENTERED_STEPS}; trap - TERM; kill $$`;
/** The job's own process: it waits until `release` writes an exit code to the pipe. */
const HOLD = `trap '' HUP INT USR1 USR2; trap '${ON_TERM}' TERM; ${OPEN_PIPE}; read -r code <"$pipe"; exit "$code"`;
/** How long the job has to end after it was sent its exit code, before it is cancelled. */
const RELEASE_SECONDS = 30;
/** Variables of the job that describe a process on one of its nodes. */
const PROCESS_VARIABLES =
  /^SLURM_(PROCID|LOCALID|NODEID|GTIDS|TASK_PID|PRIO_PROCESS|TOPOLOGY_.*|[CG]PUS_ON_NODE|JOB_(GPUS|UID|GID|USER))$/;
const STREAM_OPTIONS = /(\w\|)?\b(error|input|output|export|open-mode|propagate|test-only)\b[=?]?/g;

export const salloc: SlurmCommand = {
  usage: 'salloc [OPTIONS] [COMMAND [ARGUMENTS]]',
  options: `${JOB_OPTIONS.replace(STREAM_OPTIONS, '')} bell no-bell I|immediate? K|kill-command? no-shell`,
  ignored: { ...IGNORED_JOB_OPTIONS, ...WAITS_FOR_ALL_NODES },
  refused: {
    ...REFUSED_JOB_OPTIONS,
    'get-user-env?': 'the command runs in your own environment',
    'x11?': 'X11 is not forwarded; use ssh -X to the node',
  },
  endsAtOperand: true,
  async run(call, commandLine, words) {
    const { env } = call.platform;
    const options = new Options([...readAllocationVariables(env, salloc), ...commandLine.all]);
    refuseHeterogeneousJob(words);
    validateStepOptions(options);
    const killSignal =
      options.get('kill-command') === '' ? 'SIGTERM' : options.read('kill-command', signalName);
    warnAboutIgnored(call, options);
    const command = words.length > 0 ? words : [env.SHELL || '/bin/sh'];
    const task = (await submitJob(call, {
      kind: 'allocation',
      name: options.get('job-name') || (options.has('no-shell') ? 'no-shell' : 'interactive'),
      options,
      command: command[0]!,
      words: ['/bin/sh', '-c', HOLD],
      fields: { requeue: false },
    }))!;
    const say = (text: string) => options.has('quiet') || call.report(text);
    await waitForStart(call, task, options);
    say(`Granted job allocation ${task.number}`);
    if (options.last('bell', 'no-bell')?.name === 'bell')
      call.platform.stderr.write(keepControls('\x07'));
    if (options.has('no-shell')) return 0;
    let end = { exitCode: 1, isSignalled: false, isRevoked: false };
    try {
      end = await runCommand(call, task, command, options.get('chdir'), killSignal);
    } finally {
      if (!end.isRevoked) {
        say(`Relinquishing job allocation ${task.number}`);
        await release(call, task, end.exitCode);
      }
    }
    return end.isSignalled ? 1 : end.exitCode;
  },
};

/** `killSignal` is sent to the command if the job ends first. */
async function runCommand(
  call: SlurmContext,
  task: TaskView,
  command: readonly string[],
  directory = '',
  killSignal: NodeJS.Signals | undefined,
) {
  const connection = await call.connect();
  // The command starts only after we have read the job's variables. A signal that arrives meanwhile
  // is kept, and is sent to the command then.
  const pending: NodeJS.Signals[] = [];
  let send = (signal: NodeJS.Signals): unknown => pending.push(signal);
  for (const signal of ['SIGHUP', 'SIGTERM', 'SIGUSR1', 'SIGUSR2'] as const)
    process.on(signal, () => send(signal));
  // The terminal sends these to the command too.
  for (const signal of ['SIGINT', 'SIGQUIT'] as const) process.on(signal, () => undefined);
  const script = [
    ...buildLimitLines(readOwnLimits(call.platform.env), true),
    'type -P -- "$1" >/dev/null || { echo "salloc: error: Unable to find command \\"$1\\"" >&2; exit 1; }',
    'exec -- "$@"',
  ];
  const child = spawn('/bin/bash', ['-p', '-c', script.join('\n'), 'salloc', ...command], {
    cwd: resolve(directory),
    env: await buildEnvironment(call, task),
    stdio: 'inherit',
  });
  send = (signal) => child.kill(signal);
  pending.forEach(send);
  const following = new AbortController();
  let isRevoked = false;
  followTask(
    connection,
    task.taskId,
    { streams: [], untilEnd: true, signal: following.signal },
    {},
  ).then(
    () => {
      isRevoked = true;
      call.report(`Job allocation ${task.number} has been revoked.`);
      if (killSignal !== undefined) send(killSignal);
    },
    ({ message }: Error) =>
      call.report(`warning: job ${task.number} is no longer watched: ${message}`),
  );
  const [code, signal] = (await once(child, 'exit').finally(() => following.abort())) as [
    number | null,
    string,
  ];
  return { exitCode: code ?? signalToExitCode(signal), isSignalled: code === null, isRevoked };
}

/** Reads the job's variables from the job itself, whose prologue alone defines them. */
async function buildEnvironment(call: SlurmContext, { taskId }: TaskView): Promise<Environment> {
  const { env } = call.platform;
  const print = 'print "$_=$ENV{$_}\\0" for grep /^SLURM_/, keys %ENV';
  const request = buildEntryRequest(taskId, ['perl', '-e', print]);
  const reply = await waitOutOutage(call, () => requestTask(call, 'task.exec', request));
  const { stdout, stderr, exitCode } = reply as ExecResult;
  if (exitCode !== 0)
    throw new MesozooError('LAUNCH_FAILED', `the job's variables cannot be read: ${stderr.trim()}`);
  const variables = [...stdout.matchAll(/([^=]+)=([^\0]*)\0/g)]
    .map(([, name, value]) => [name!, value!] as const)
    .filter(([name]) => !PROCESS_VARIABLES.test(name));
  return {
    ...omitParentVariables(env),
    ...call.clusterVariables,
    ...Object.fromEntries(variables),
    // The command must find this srun, even on a host that also has Slurm's.
    PATH: `${commandsDirectory}:${env.PATH ?? '/usr/bin:/bin'}`,
    [JOB_DIRECTORY_VARIABLE]: undefined,
    [STEP_VARIABLE]: undefined,
    [OPEN_FILES_VARIABLE]: undefined,
  };
}

/** Ends the job with the command's exit code or, failing that, cancels it. */
async function release(call: SlurmContext, { taskId }: TaskView, exitCode: number): Promise<void> {
  const request = buildEntryRequest(taskId, [
    '/bin/sh',
    '-c',
    `${OPEN_PIPE}; echo ${exitCode} >"$pipe"`,
  ]);
  const following = new AbortController();
  const how = { streams: [], untilEnd: true, signal: following.signal };
  const ended = followTask(await call.connect(), taskId, how, {}).catch(() => undefined);
  // The job may end, and thereby kill the exec command, before that has replied.
  const send = async () => following.signal.aborted || requestTask(call, 'task.exec', request);
  const late = waitOutOutage(call, send)
    .catch(() => undefined)
    .then(() => pause(RELEASE_SECONDS * 1000, undefined, { ref: false }));
  const task = await Promise.race([ended, late]);
  following.abort();
  // We have not seen the job end: the exit code has not reached it, it has not ended within
  // `RELEASE_SECONDS`, or we could not follow it. It must not keep its resources.
  if (task === undefined) await cancelJob(call, taskId);
}
