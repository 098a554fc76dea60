/**
 * Runs one task of a step on this node. It stays in the job's session, so the agent accounts for it
 * and kills it with the job.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import type { Stream } from '../../tasks/stream.ts';
import { JOB_DIRECTORY_VARIABLE } from '../prologue.ts';
import type { Environment } from './current-job.ts';

/**
 * Background processes of an exited task may keep its pipes open. The pipes are closed after this
 * long without output.
 */
const LINGER_MS = 1_000;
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

export interface TaskSpec {
  readonly argv: readonly string[];
  readonly env: Environment;
  readonly cwd: string;
}

export type TaskEnd =
  | { readonly exitCode: number; readonly error?: string }
  | { readonly signal: string };

export interface StepTask {
  /** Null if the task reads directly from a file descriptor. */
  readonly stdin: Writable | null;
  /** Resolves after all output has been delivered. Never rejects. */
  readonly ended: Promise<TaskEnd>;
  signal(signal: NodeJS.Signals): void;
}

/** Returning a promise applies backpressure: the stream is not read until it resolves. */
export type OutputHandler = (stream: Stream, bytes: Buffer) => Promise<unknown> | undefined;

/** `descriptors` are used as the task's stdin, stdout and stderr instead of pipes. */
export function startLocalTask(
  { argv, env, cwd }: TaskSpec,
  output: OutputHandler,
  descriptors?: readonly number[],
): StepTask {
  const pipes = descriptors ? [] : createOutputPipes(env[JOB_DIRECTORY_VARIABLE]!);
  const child = spawn(argv[0]!, argv.slice(1), {
    env,
    cwd,
    stdio: descriptors ? [...descriptors] : ['pipe', ...pipes.map(({ writer }) => writer)],
  });
  // Ignore EPIPE: the task does not have to read its input.
  child.stdin?.on('error', () => undefined);
  const exited = new Promise<TaskEnd>((resolve) => {
    child.on('error', ({ code, errno = -1 }: NodeJS.ErrnoException) =>
      resolve({
        exitCode: -errno,
        error: `execve(): ${argv[0]} in ${cwd}: ${code === 'ENOENT' ? 'No such file or directory' : code}`,
      }),
    );
    child.on('exit', (exitCode, signal) =>
      resolve(signal === null ? { exitCode: exitCode! } : { signal }),
    );
  });
  const reading = pipes.map(({ stream, reader, writer }) => {
    closeSync(writer);
    return readAll(reader, (bytes) => output(stream, bytes), exited);
  });
  const ended = Promise.all(reading).then(() => exited);
  return { stdin: child.stdin, ended, signal: (signal) => child.kill(signal) };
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
