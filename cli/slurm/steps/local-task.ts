/** One task of a step on this node. It stays in the job's session, so the agent counts what it uses and ends it with the job. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import type { Stream } from '../../tasks/stream.ts';
import { JOB_DIRECTORY_VARIABLE } from '../prologue.ts';
import type { Environment } from './own-job.ts';

/** What the task has left running may keep its pipes open: they are closed after so long a silence. */
const LINGER_MS = 1_000;
/** Neither srun nor a server of steps ends of them while its tasks run. */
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

export interface TaskOrder {
  readonly argv: readonly string[];
  readonly env: Environment;
  readonly cwd: string;
}

export type TaskEnd =
  | { readonly exitCode: number; readonly problem?: string }
  | { readonly signal: string };

export interface StepTask {
  /** Null where it reads a descriptor itself. */
  readonly stdin: Writable | null;
  /** After all its output; never rejects. */
  readonly ended: Promise<TaskEnd>;
  signal(signal: NodeJS.Signals): void;
}

/** Nothing more is read of that stream until a promise that it returns is resolved. */
export type TakeOutput = (stream: Stream, bytes: Buffer) => Promise<unknown> | undefined;

/** `descriptors`: its stdin, stdout and stderr, in the place of pipes. */
export function startLocalTask(
  { argv, env, cwd }: TaskOrder,
  output: TakeOutput,
  descriptors?: readonly number[],
): StepTask {
  const pipes = descriptors ? [] : outputPipes(env[JOB_DIRECTORY_VARIABLE]!);
  const child = spawn(argv[0]!, argv.slice(1), {
    env,
    cwd,
    stdio: descriptors ? [...descriptors] : ['pipe', ...pipes.map(({ writer }) => writer)],
  });
  // It need not read its input.
  child.stdin?.on('error', () => undefined);
  const exited = new Promise<TaskEnd>((resolve) => {
    child.on('error', ({ code, errno = -1 }: NodeJS.ErrnoException) =>
      resolve({
        exitCode: -errno,
        problem: `execve(): ${argv[0]} in ${cwd}: ${code === 'ENOENT' ? 'No such file or directory' : code}`,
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

/** Node's own are sockets, which `echo >/dev/stderr` cannot open. */
function outputPipes(directory: string) {
  const streams = ['stdout', 'stderr'] as const;
  const pathOf = (stream: Stream) => join(directory, `${stream}-${process.pid}`);
  execFileSync('mkfifo', streams.map(pathOf), { env: { PATH: '/usr/bin:/bin' } });
  return streams.map((stream) => {
    const fd = openSync(pathOf(stream), constants.O_RDONLY | constants.O_NONBLOCK);
    const writer = openSync(pathOf(stream), constants.O_WRONLY);
    rmSync(pathOf(stream));
    return { stream, reader: new Socket({ fd, writable: false }), writer };
  });
}

async function readAll(
  pipe: Socket,
  take: (bytes: Buffer) => unknown,
  exited: Promise<unknown>,
): Promise<void> {
  let isSilent = false;
  pipe.on('data', async (bytes: Buffer) => {
    pipe.pause();
    await take(bytes);
    isSilent = false;
    pipe.resume();
  });
  const look = () => {
    if (isSilent && !pipe.isPaused()) pipe.destroy();
    isSilent = true;
    if (!pipe.destroyed) setTimeout(() => setImmediate(look), LINGER_MS).unref();
  };
  void exited.then(look);
  await once(pipe, 'close');
}
