/**
 * The client of the launcher (launcher.pl), a small fork server. Forking the agent itself, with its
 * large heap, would stall its event loop. The launcher exits with the agent, and is restarted if it
 * is killed.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { lowerPriority } from '../../basics/cpu-priority.ts';
import { readBootId } from '../linux/proc.ts';
import { findProgram } from '../linux/programs.ts';
import { getKernelNumbers } from './kernel-numbers.ts';

/** The full length of sun_path: Node versions differ in how they pad a shorter address. */
const ADDRESS_BYTES = 107;
const OUTPUT_CHARACTERS_MAX = 16 * 1024 * 1024;

interface Launcher {
  readonly address: string;
  readonly token: string;
  readonly control: Socket;
  readonly child: ChildProcess;
}

let current: Promise<Launcher> | undefined;
let place: ((pid: number) => Promise<unknown>) | undefined;

/**
 * Moves the launcher to another cgroup with `move`, and later each of its successors before their
 * first fork. Settles like the first `move`; if that rejects, it is not called again.
 */
export async function placeLaunchers<Result>(
  move: (pid: number) => Promise<Result>,
): Promise<Result> {
  prepareLauncher();
  const result = await move((await current!).child.pid!);
  place = move;
  return result;
}

/** Call while the heap is still small. A failure is reported by later uses. */
export function prepareLauncher(): void {
  current ??= startLauncher();
  current.catch(() => undefined);
}

/**
 * Forks a process and returns the socket to it; launcher.pl lists the possible roles. Rejects with
 * MISSING_PROGRAM, LAUNCH_FAILED or the errors of `spawn`.
 */
export async function forkAs(role: readonly string[]): Promise<Socket> {
  // If the launcher was killed, the first call fails and forgets it, and the second starts a new
  // one.
  const socket = await fork().catch(fork);
  socket.write(encodeMessage(role));
  return socket;
}

/**
 * Runs a system program for the agent, with only PATH in its environment. `output` combines stdout
 * and stderr. `status` follows the shell convention, and is 125 if the program could not be
 * launched. Never rejects.
 */
export async function runProgram(
  argv: readonly string[],
  { directory = '/', timeoutSeconds = 0 } = {},
): Promise<{ readonly status: number; readonly output: string }> {
  try {
    const socket = await forkAs(['program', String(timeoutSeconds), directory, ...argv]);
    let received = '';
    for await (const text of socket.setEncoding('utf8'))
      received = (received + text).slice(-OUTPUT_CHARACTERS_MAX);
    const end = received.lastIndexOf('\0');
    // The status is missing if the program could not be launched, or its parent was killed.
    if (end < 0) return { status: 125, output: received };
    return { status: Number(received.slice(end + 1)), output: received.slice(0, end) };
  } catch (error) {
    return { status: 125, output: (error as Error).message };
  }
}

/** Returns the absolute path of a Perl script of this directory. */
export function findScript(name: string): string {
  return join(import.meta.dirname, name);
}

/** Encodes a message for `read_message` in wrapper.pl. Fields must not contain NUL. */
export function encodeMessage(fields: readonly string[]): string {
  const text = `${fields.join('\0')}\0`;
  return `${String(Buffer.byteLength(text)).padStart(10)}${text}`;
}

async function fork(): Promise<Socket> {
  current ??= startLauncher();
  const pending = current;
  let launcher: Launcher | undefined;
  try {
    launcher = await pending;
    // A stopped launcher would block every launch.
    launcher.child.kill('SIGCONT');
    return await awaitHandshake(connect(`\0${launcher.address}`), launcher.token);
  } catch (error) {
    // Several forks can fail together, and an earlier one may have started a new launcher already.
    if (current === pending) current = undefined;
    launcher?.control.destroy();
    throw error;
  }
}

async function startLauncher(): Promise<Launcher> {
  const path = process.env.PATH ?? '/usr/bin:/bin';
  const child = spawn(
    findProgram('perl'),
    [findScript('wrapper.pl'), 'launcher', readBootId(), `PATH=${path}`, ...getKernelNumbers()],
    {
      cwd: '/',
      env: {},
      detached: true,
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
    },
  );
  child.unref();
  // Every task descends from the launcher.
  lowerPriority(child);
  await new Promise((done, fail) => child.on('spawn', done).on('error', fail));
  const address = `mesozoo-launcher-${crypto.randomUUID()}`.padEnd(ADDRESS_BYTES, '-');
  const token = crypto.randomUUID();
  const control = child.stdio[3] as Socket;
  control.write(encodeMessage([address, token, path]));
  await awaitHandshake(control, 'listening');
  await place?.(child.pid!).catch((error) => {
    control.destroy();
    throw error;
  });
  return { address, token, child, control: control.unref() };
}

/** Waits for the peer's handshake line, which arrives in a single write. */
function awaitHandshake(socket: Socket, line: string): Promise<Socket> {
  return new Promise((done, fail) => {
    let reason = 'the host has too many processes or too little memory';
    const closed = () =>
      fail(new MesozooError('LAUNCH_FAILED', `failed to fork a process: ${reason}`));
    socket.on('error', (error) => {
      reason = error.message; // 'close' follows
    });
    socket.once('close', closed).once('data', (bytes) => {
      if (String(bytes) === `${line}\n`) done(socket.off('close', closed));
      else socket.destroy();
    });
  });
}
