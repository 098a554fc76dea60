/**
 * Runs one task of a step on this node. It stays in the job's session, so the agent accounts for it
 * and kills it with the job.
 *
 * The task's parent is the launcher, launch-task.pl, which reports the task's pid and its end.
 * SIGIO makes the launcher kill whatever is left of the task.
 */

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, fstatSync, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { constants as os } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { readStat } from '#runtime/agent/linux/proc.ts';
import { ProcessTable } from '#runtime/agent/linux/process-table.ts';
import { isPending } from '#runtime/agent/linux/signal-targets.ts';
import { sendSignal } from '#runtime/agent/linux/signals.ts';
import { getKernelNumbers } from '#runtime/agent/wrapper/kernel-numbers.ts';
import type { Stream } from '../../tasks/stream-options.ts';
import { FAILED_STATUS } from '../pmi/server.ts';
import { PmixEndpoint } from '../pmix/endpoint.ts';
import type { PmixHandler } from '../pmix/messages.ts';
import {
  GPU_UUIDS_VARIABLE,
  GPUS_VARIABLE,
  JOB_DIRECTORY_VARIABLE,
  WRAPPER_VARIABLE,
} from '../prologue.ts';
import { type ResourceLimits, readLimits } from '../resource-limits.ts';
import type { Environment } from './current-job.ts';

/**
 * Background processes of an exited task may keep its pipes open. The pipes are closed after this
 * long without output.
 */
const LINGER_MS = 1_000;
/** Those that keep writing are killed after this time, or the step would never end. */
const LINGER_MS_MAX = 3_000;
/** srun and the step server survive these signals while their tasks run. */
export const PASSED_SIGNALS = [
  'SIGHUP',
  'SIGINT',
  'SIGQUIT',
  'SIGTERM',
  'SIGUSR1',
  'SIGUSR2',
  'SIGALRM',
  'SIGXCPU',
] as const;

/** A task with PMI_FD inherits one end of a socket pair, which no other process can connect to. */
export const PMI_DESCRIPTOR = 4;
const LAUNCHER = join(import.meta.dirname, 'launch-task.pl');
/** Shared, so that killing all tasks scans /proc once. */
const processTable = new ProcessTable();

export interface TaskSpec {
  readonly argv: readonly string[];
  readonly env: Environment;
  readonly cwd: string;
  readonly umask: number;
  /** A limit that is empty here gets the node's own value. */
  readonly limits: ResourceLimits;
  /** Programs that run before and after the task; empty for none. */
  readonly prolog: string;
  readonly epilog: string;
  /** The positions of the task's GPUs among the job's on its node. Absent if the job has none. */
  readonly gpus?: readonly number[];
}

export interface TaskEnd {
  /** As from wait(2): the exit code times 256, or the signal. */
  readonly status: number;
  /** Why srun counts the task as failed. */
  readonly error?: string;
  readonly usage?: Readonly<Record<'userMs' | 'systemMs' | 'maxKiB', number>>;
}

export interface StepTask {
  /** Null if the task reads directly from a file descriptor. */
  readonly stdin: Writable | null;
  /** Resolves after all output has been delivered. Never rejects. */
  readonly ended: Promise<TaskEnd>;
  signal(signal: NodeJS.Signals): void;
  /** Kills all that is left of the task, except during the job's grace period. */
  close(): void;
  sendPmi(text: string): void;
  /** Works after the task has ended too, because its endpoint may run the node's server. */
  readonly sendPmix: PmixHandler;
}

export interface PmiHandlers {
  /** Receives what the task writes to PMI_FD, in latin1. */
  onPmi(text: string): void;
  readonly onPmix: PmixHandler;
}

/** Returning a promise applies backpressure: the stream is not read until it resolves. */
export type OutputHandler = (stream: Stream, bytes: Buffer) => Promise<unknown> | undefined;

/**
 * `descriptors` are used as the task's stdin, stdout and stderr instead of pipes, except for files
 * that srun has opened: the task would truncate those by opening /dev/stdout.
 */
export function startLocalTask(
  spec: TaskSpec,
  output: OutputHandler,
  { onPmi, onPmix }: PmiHandlers,
  descriptors?: readonly number[],
): StepTask {
  const { env } = spec;
  const isDirect = descriptors?.slice(1).every((fd) => fd <= 2 || !fstatSync(fd).isFile());
  const pipes = isDirect ? [] : createOutputPipes(env[JOB_DIRECTORY_VARIABLE]!);
  // Two pipes to one file would lose the order between the streams.
  const isOneFile = descriptors !== undefined && descriptors[1] === descriptors[2];
  const writers = pipes.map(({ writer }) => (isOneFile ? pipes[0]!.writer : writer));
  const child = spawn('perl', [LAUNCHER, ...getKernelNumbers()], {
    // The task's variables must not affect Perl.
    env: { PATH: `/usr/bin:/bin:${env.PATH}` },
    stdio: [
      ...(isDirect ? descriptors! : [descriptors?.[0] ?? ('pipe' as const), ...writers]),
      'pipe',
      env.PMI_FD === undefined ? 'ignore' : 'pipe',
    ],
  });
  const pmi = child.stdio[PMI_DESCRIPTOR] as Socket | null;
  pmi
    ?.setEncoding('latin1')
    .on('data', onPmi)
    .on('error', () => undefined);
  // A background process of the task may hold the other end, which would keep srun alive.
  child.on('exit', () => setImmediate(() => pmi?.destroy()));
  // Ignore EPIPE: the task does not have to read its input.
  child.stdin?.on('error', () => undefined);
  const launcher = (child.stdio[3] as Socket).on('error', () => undefined);
  const pmix = new PmixEndpoint(env, env[JOB_DIRECTORY_VARIABLE]!, onPmix);
  const listening = pmix
    .listen()
    .then((variables) => launcher.end(encodeRequest({ ...spec, env: { ...env, ...variables } })));
  const { promise: exited, resolve: end } = Promise.withResolvers<TaskEnd>();
  const { promise: started, resolve: start } = Promise.withResolvers<number>();
  let hasEnded = false;
  let replies = '';
  launcher.on('data', (bytes: Buffer) => {
    replies += bytes.toString();
    const [, pid, result] = /^(\d+)\n(?:(.*)\n)?/.exec(replies) ?? [];
    if (pid !== undefined) start(Number(pid));
    if (result === undefined) return;
    const [status = 0, userUs = 0, systemUs = 0, maxKiB = 0] = result.split(' ').map(Number);
    hasEnded = true;
    // Without the flag for a core dump.
    end({
      status: status & ~0x80,
      usage: { userMs: userUs / 1000, systemMs: systemUs / 1000, maxKiB },
    });
  });
  child.on('error', ({ message }) => end({ status: FAILED_STATUS, error: message }));
  // This decides the result only if the launcher has exited without reporting the task's end, for
  // example because it could not enter the directory or was killed.
  child.on('close', (exitCode, signal) => {
    hasEnded = true;
    end({ status: signal === null ? exitCode! << 8 : os.signals[signal] });
  });
  void Promise.all([listening, exited]).then(() => pmix.stopListening());
  const reading = pipes.map(({ stream, reader, writer }) => {
    closeSync(writer);
    return readAll(reader, (bytes) => output(stream, bytes), exited);
  });
  let hasSkippedTerm = false;
  const forward = (pid: number, signal: NodeJS.Signals) => {
    // When the agent sends SIGTERM to the whole job, srun and the task both get it. If srun
    // forwarded its own, the second signal would interrupt a program that is saving its state. The
    // evidence of the first stays, so we skip only one SIGTERM, and forward any later one.
    if (signal === 'SIGTERM' && !hasSkippedTerm && hasGroupGotTerm(child.pid!, pid))
      hasSkippedTerm = true;
    else signalTask(pid, signal);
  };
  const close = () => void child.kill('SIGIO');
  const ended = exited.then(async (result) => {
    const timer = setTimeout(close, LINGER_MS_MAX);
    await Promise.all(reading);
    clearTimeout(timer);
    return result;
  });
  return {
    stdin: child.stdin,
    ended,
    close,
    signal: (signal) => void started.then((pid) => hasEnded || forward(pid, signal)),
    sendPmi: (text) => void pmi?.write(text, 'latin1'),
    sendPmix: (message) => pmix.receive(message),
  };
}

/**
 * Whether the task has got a SIGTERM for the whole job. The launcher blocks that signal, so it
 * stays pending there. A task that has left the launcher's process group may have missed it.
 */
function hasGroupGotTerm(launcherPid: number, taskPid: number): boolean {
  return (
    isPending(launcherPid, 'SIGTERM') && readStat(launcherPid)?.group === readStat(taskPid)?.group
  );
}

/** A script cannot pass SIGKILL on, and an MPI rank that it has started would spin until the job ends. */
function signalTask(pid: number, signal: NodeJS.Signals): void {
  const descendants = signal === 'SIGKILL' ? processTable.listDescendants(pid) : [];
  for (const each of [{ pid }, ...descendants]) sendSignal(each.pid, signal);
}

/** Returns the fields that launch-task.pl reads. */
function encodeRequest({ argv, env, cwd, umask, limits, prolog, epilog, gpus }: TaskSpec): string {
  const nodeLimits = limits.includes('') ? readLimits(env[WRAPPER_VARIABLE]) : [];
  const select = (ids?: string) => ids && gpus?.map((position) => ids.split(',')[position]).join();
  const gpuVariables = gpus !== undefined && {
    CUDA_VISIBLE_DEVICES: select(env[GPUS_VARIABLE]),
    CUDA_DEVICE_ORDER: 'PCI_BUS_ID',
    NVIDIA_VISIBLE_DEVICES: select(env[GPU_UUIDS_VARIABLE]) || 'void',
    SLURM_STEP_GPUS: select(env.MESOZOO_GPU_INDICES) || undefined,
  };
  const variables = Object.entries({
    ...buildOpenMpiVariables(env),
    ...env,
    ...gpuVariables,
  }).filter(([, value]) => value !== undefined);
  const allLimits = limits.map((value, resource) => value || nodeLimits[resource]).join();
  return [cwd, umask, allLimits, prolog, epilog, argv.length, ...argv, ...variables.flat()]
    .map((field) => `${field}\0`)
    .join('');
}

/**
 * Open MPI names its shared memory by hostname and local rank, so nodes that share a host need
 * directories of their own. Only steps get these: mpirun would copy the job's to all nodes.
 */
function buildOpenMpiVariables(env: Environment): Environment {
  const hosts = env.MESOZOO_HOSTS?.split(',') ?? [];
  const nodes = env.MESOZOO_NODES?.split(',') ?? hosts;
  if (new Set(nodes.filter((_, rank) => hosts[rank] === env.HOSTNAME)).size < 2) return {};
  const names = ['btl_vader', 'btl_sm', 'osc_sm', 'osc_rdma'].map(
    (name) => `${name}_backing_directory`,
  );
  return Object.fromEntries(
    [...names, 'orte_tmpdir_base'].map((name) => [`OMPI_MCA_${name}`, env[JOB_DIRECTORY_VARIABLE]]),
  );
}

/** Creates FIFOs, because Node's own pipes are sockets, which `echo >/dev/stderr` cannot open. */
function createOutputPipes(directory: string) {
  const streams = ['stdout', 'stderr'] as const;
  const getPath = (stream: Stream) => join(directory, `${stream}-${process.pid}`);
  execFileSync('mkfifo', streams.map(getPath), { env: { PATH: '/usr/bin:/bin' } });
  return streams.map((stream) => {
    const fd = openSync(getPath(stream), constants.O_RDONLY | constants.O_NONBLOCK);
    const writer = openSync(getPath(stream), constants.O_WRONLY);
    rmSync(getPath(stream));
    return { stream, reader: new Socket({ fd, writable: false }), writer };
  });
}

/**
 * Reads a pipe until it closes or, after the task's exit, has been idle for `LINGER_MS`. A pipe
 * that is paused because our own output is slow does not count as idle, or its rest would be lost.
 */
async function readAll(
  pipe: Socket,
  onData: (bytes: Buffer) => unknown,
  exited: Promise<unknown>,
): Promise<void> {
  let isIdle = false;
  pipe.on('data', async (bytes: Buffer) => {
    pipe.pause();
    await onData(bytes);
    isIdle = false;
    pipe.resume();
  });
  const checkIdle = () => {
    if (isIdle && !pipe.isPaused()) pipe.destroy();
    isIdle = true;
    if (!pipe.destroyed) setTimeout(() => setImmediate(checkIdle), LINGER_MS).unref();
  };
  void exited.then(checkIdle);
  await once(pipe, 'close');
}
