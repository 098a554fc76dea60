/** Starts the tasks of a step, connects their streams, and passes signals to them until all end. */

import type { Duplex } from 'node:stream';
import { signalTexts } from '#protocol/mesos/status-format.ts';
import { fromWaitStatus } from '#protocol/mesos/wait-status.ts';
import { getSignalName } from '#runtime/agent/linux/signals.ts';
import { SRUN_TITLE } from '#runtime/agent/linux/step-processes.ts';
import type { SlurmContext } from '../command.ts';
import type { Options } from '../getopt.ts';
import { FAILED_STATUS, PmiServer } from '../pmi/server.ts';
import { PmixRouter } from '../pmix/router.ts';
import { KILL_WAIT_SECONDS } from '../request/submission.ts';
import { integer, limitSeconds } from '../values.ts';
import {
  PASSED_SIGNALS,
  type PmiHandlers,
  type StepTask,
  startLocalTask,
  type TaskEnd,
  type TaskSpec,
} from './local-task.ts';
import { startRemoteTask } from './remote-nodes.ts';
import { type Descriptors, openInput, TaskOutput } from './streams.ts';

/** The maximum delay of setTimeout. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface PlannedTask {
  readonly hostname: string;
  readonly spec: TaskSpec;
  readonly descriptors: Descriptors;
  /** Undefined on the local node. */
  readonly socket: Duplex | undefined;
}

/** `planned` and the resulting `ends` are in rank order. `label` is the step's id: `12.0`. */
export async function runTasks(
  call: SlurmContext,
  options: Options,
  planned: readonly PlannedTask[],
  label: string,
): Promise<{ ends: TaskEnd[]; timedOut: boolean }> {
  const tasks: StepTask[] = [];
  let timedOut = false;
  let hasSentTerm = false;
  const signalAll = (signal: NodeJS.Signals) => {
    hasSentTerm ||= signal === 'SIGTERM';
    for (const task of tasks) task.signal(signal);
  };
  const terminate = () => {
    // The tasks may be saving their state after an earlier SIGTERM, which a second would interrupt.
    if (!hasSentTerm) signalAll('SIGTERM');
    startTimer(KILL_WAIT_SECONDS, () => signalAll('SIGKILL'));
  };
  for (const signal of PASSED_SIGNALS) process.on(signal, () => signalAll(signal));
  // With `srun --jobid` or under salloc, this srun is an exec command of another one outside the
  // job. SIGIO says that the outer one has gone, and that we are about to be killed (exec.pl).
  process.on('SIGIO', () => signalAll('SIGKILL'));
  process.title = `${SRUN_TITLE}step ${label}`;
  const limit = startTimer(options.read('time', limitSeconds), () => {
    timedOut = true;
    call.report(`error: *** STEP ${label} CANCELLED DUE TO TIME LIMIT ***`);
    terminate();
  });
  const nodes = planned.map(({ hostname }) => hostname);
  // PMI_JOBID and PMIX_NAMESPACE are unset in a step without PMI, as with --mpi=none. No task
  // connects then, so the names do not matter.
  const pmi = new PmiServer({
    name: planned[0]!.spec.env.PMI_JOBID ?? label,
    nodes,
    send: (rank, text) => tasks[rank]!.sendPmi(text),
    onFailure({ rank, reason }) {
      call.report(`error: ${planned[rank]!.hostname}: task ${rank} ${reason}; killing all tasks`);
      signalAll('SIGKILL');
    },
  });
  const pmix = new PmixRouter({
    name: planned[0]!.spec.env.PMIX_NAMESPACE ?? label,
    nodes,
    pmi,
    send: (rank, message) => tasks[rank]?.sendPmix(message),
    log: (text) => call.platform.stderr.write(text),
  });
  for (const [rank, task] of planned.entries())
    tasks.push(
      startTask(task, rank, planned.length, options, {
        onPmi: (text) => pmi.receive(rank, text),
        onPmix: (message) => pmix.receive(rank, message),
      }),
    );
  const inputs = tasks.map(({ stdin }, rank) => {
    // A task has no `stdin` if it reads directly from a file descriptor: see `isDirect`.
    const input = stdin && openInput(planned[rank]!.descriptors);
    // A read error counts as the end of input.
    if (stdin) input?.on('error', () => stdin.end()).pipe(stdin);
    return input;
  });
  const waitSeconds = options.read('wait', integer);
  let waiting: NodeJS.Timeout | undefined;
  const ends = await Promise.all(
    tasks.map(async ({ ended }, rank) => {
      const end = await ended;
      waiting ??= startTimer(waitSeconds, () => {
        call.report(`First task exited ${waitSeconds}s ago`);
        signalAll('SIGKILL');
      });
      // The step has already failed and all tasks were killed for it, so this end is not reported.
      if (pmi.failure) return end;
      if (end.status !== 0)
        call.report(`error: ${planned[rank]!.hostname}: task ${rank}: ${formatEnd(end)}`);
      pmi.recordExit(rank, end.status);
      if (end.status !== 0 && (options.get('kill-on-bad-exit') ?? '0') !== '0') terminate();
      return end;
    }),
  );
  for (const timer of [limit, waiting]) clearTimeout(timer);
  for (const input of inputs) input?.destroy();
  await pmix.close();
  for (const task of tasks) task.close();
  // The step's result is that of the cause, not that of the tasks that were killed for it.
  return {
    ends: ends.map((end) => ({ ...end, status: pmi.failure?.status ?? end.status })),
    timedOut,
  };
}

/** Zero seconds, like none, mean never. */
function startTimer(seconds: number | undefined, due: () => void): NodeJS.Timeout | undefined {
  const delayMs = (seconds ?? 0) * 1000;
  return delayMs > 0 && delayMs < TIMER_MS_MAX ? setTimeout(due, delayMs).unref() : undefined;
}

function startTask(
  { spec, descriptors, socket }: PlannedTask,
  rank: number,
  tasks: number,
  options: Options,
  handlers: PmiHandlers,
): StepTask {
  const label = options.has('label') ? `${String(rank).padStart(String(tasks - 1).length)}: ` : '';
  const isDirect = (tasks === 1 && label === '') || (rank === 0 && options.has('pty'));
  const isUnbuffered = options.has('unbuffered') || (isDirect && !socket);
  const output = new TaskOutput(descriptors, label, isUnbuffered);
  const task = socket
    ? startRemoteTask(socket, spec, output.onOutput, handlers)
    : startLocalTask(spec, output.onOutput, handlers, isDirect ? descriptors : undefined);
  const ended = task.ended.then((end) => {
    output.end();
    return output.error === undefined ? end : { status: FAILED_STATUS, error: output.error };
  });
  return { ...task, ended };
}

/** As the shell does: 128 + n for signal n. */
export function toExitCode({ status }: TaskEnd): number {
  const { exitCode, signalNumber } = fromWaitStatus(status);
  return signalNumber === 0 ? exitCode : 128 + signalNumber;
}

export function formatEnd({ status, error }: TaskEnd): string {
  const { exitCode, signalNumber: signal } = fromWaitStatus(status);
  if (signal === 0) return error ?? `Exited with exit code ${exitCode}`;
  return signalTexts[getSignalName(signal) ?? ''] ?? `Signal ${signal}`;
}
