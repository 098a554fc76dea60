/**
 * Processes without a fork of this one, which with a large heap would stop its event loop: they are forked from one small
 * launcher (launcher.pl). It ends with this process, and is started again if it was killed.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { bootId } from '../linux/proc.ts';
import { programPath } from '../linux/programs.ts';
import { kernelNumbers } from './kernel-numbers.ts';

/** All of sun_path: versions of Node differ in how they fill up a shorter one. */
const ADDRESS_BYTES = 107;
const OUTPUT_CHARACTERS_MAX = 16 * 1024 * 1024;

interface Launcher {
  readonly address: string;
  readonly token: string;
  readonly control: Socket;
  readonly child: ChildProcess;
}

let current: Promise<Launcher> | undefined;

/** To be called while the heap is small. What goes wrong is told by each later use. */
export function prepareLauncher(): void {
  current ??= startLauncher();
  current.catch(() => undefined);
}

/**
 * The socket to a new process; launcher.pl says what it can become. Rejects with MISSING_PROGRAM, LAUNCH_FAILED, and what
 * `spawn` throws.
 */
export async function forkAs(what: readonly string[]): Promise<Socket> {
  const socket = await fork().catch(fork);
  socket.write(messageOf(what));
  return socket;
}

/**
 * Runs a program of the machine for the agent itself, with no variable but PATH. `output` has both streams; `status` is as
 * shells tell it, and 125 where it could not be tried. Never rejects.
 */
export async function runProgram(
  argv: readonly string[],
  { directory = '/', timeoutSeconds = 0 } = {},
): Promise<{ readonly status: number; readonly output: string }> {
  try {
    const socket = await forkAs(['program', String(timeoutSeconds), directory, ...argv]);
    let heard = '';
    for await (const text of socket.setEncoding('utf8'))
      heard = (heard + text).slice(-OUTPUT_CHARACTERS_MAX);
    const end = heard.lastIndexOf('\0');
    if (end < 0) return { status: 125, output: heard };
    return { status: Number(heard.slice(end + 1)), output: heard.slice(0, end) };
  } catch (error) {
    return { status: 125, output: (error as Error).message };
  }
}

/** As `read_message` in wrapper.pl takes it. No field may have a NUL. */
export function messageOf(fields: readonly string[]): string {
  const text = `${fields.join('\0')}\0`;
  return `${String(Buffer.byteLength(text)).padStart(10)}${text}`;
}

async function fork(): Promise<Socket> {
  current ??= startLauncher();
  const asked = current;
  let launcher: Launcher | undefined;
  try {
    launcher = await asked;
    // One that somebody has stopped would hold up every launch.
    launcher.child.kill('SIGCONT');
    return await greeted(connect(`\0${launcher.address}`), launcher.token);
  } catch (error) {
    if (current === asked) current = undefined;
    launcher?.control.destroy();
    throw error;
  }
}

async function startLauncher(): Promise<Launcher> {
  const script = join(import.meta.dirname, 'wrapper.pl');
  const child = spawn(programPath('perl'), [script, 'launcher', bootId(), ...kernelNumbers()], {
    cwd: '/',
    env: {},
    detached: true,
    stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
  });
  child.unref();
  await new Promise((done, fail) => child.on('spawn', done).on('error', fail));
  const address = `mesozoo-launcher-${crypto.randomUUID()}`.padEnd(ADDRESS_BYTES, '-');
  const token = crypto.randomUUID();
  const control = child.stdio[3] as Socket;
  control.write(messageOf([address, token, process.env.PATH ?? '/usr/bin:/bin']));
  await greeted(control, 'listening');
  return { address, token, child, control: control.unref() };
}

/** The other side sends this one line in one piece, and then waits. */
function greeted(socket: Socket, line: string): Promise<Socket> {
  return new Promise((done, fail) => {
    let why = 'the machine has too many, or too little memory';
    const closed = () =>
      fail(new MesozooError('LAUNCH_FAILED', `no process could be made: ${why}`));
    socket.on('error', (error) => {
      why = error.message; // 'close' follows
    });
    socket.once('close', closed).once('data', (bytes) => {
      if (String(bytes) === `${line}\n`) done(socket.off('close', closed));
      else socket.destroy();
    });
  });
}
