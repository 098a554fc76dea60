/**
 * Runs libpmix in a process of its own, so that a crash in it only fails the step. That process
 * (server.ts) exchanges JSON lines with its parent on a socket, and exits when the socket closes.
 */
import { execFile, spawn } from 'node:child_process';
import { rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseChecked } from '#protocol/core/checks.ts';
import { isPmixMessage, type PmixHandler } from './messages.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export const SERVER_DESCRIPTOR = 3;
const SRUN = [join(import.meta.dirname, '../../launcher/run-cli.cjs'), 'slurm', 'srun'];
/** A server that takes longer to remove its files is killed. */
const CLOSE_TIMEOUT_MS = 10_000;

/** Each server has a directory of its own in the job's, which only its account can enter. */
export const getServerDirectory = (parent: string, pid: number) => join(parent, `pmix-${pid}`);

/** Returns the function that sends to the server. The last message that it reports is `closed`. */
export function startServerProcess(
  env: Environment,
  directory: string,
  report: PmixHandler,
): PmixHandler {
  const child = spawn(process.execPath, [...SRUN, `--serve-pmix=${directory}`], {
    env: buildServerEnvironment(env),
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  });
  const socket = child.stdio[SERVER_DESCRIPTOR] as Socket;
  let reason: string | undefined;
  // libpmix prints a client's message with its terminating NUL.
  const log = (text: string) => report({ type: 'log', text: text.replaceAll('\0', '') });
  for (const stream of [child.stdout!, child.stderr!]) stream.setEncoding('utf8').on('data', log);
  readMessages(socket, (message) => {
    if (message.type === 'closed') reason = message.reason;
    else report(message);
  });
  child.on('error', ({ message }) => {
    reason = message;
  });
  child.on('close', async (exitCode, signal) => {
    // After a crash, the ranks may still write there. What remains goes with the sandbox.
    await rm(getServerDirectory(directory, child.pid!), { recursive: true }).catch(() => undefined);
    reason ??= `the server on its node ended with ${signal ?? `exit code ${exitCode}`}`;
    report({ type: 'closed', reason });
  });
  return (message) => {
    if (message.type !== 'close') return void socket.write(`${JSON.stringify(message)}\n`);
    socket.end();
    setTimeout(() => child.kill('SIGKILL'), CLOSE_TIMEOUT_MS).unref();
  };
}

export function readMessages(socket: Socket, handler: PmixHandler): void {
  createInterface({ input: socket })
    .on('error', () => socket.destroy())
    .on('line', (line) => {
      const message = parseChecked(line, isPmixMessage);
      if (message !== undefined) handler(message);
    });
}

/** Resolves with the version of the libpmix that a task with `env` would get, or with why it has none. */
export function probeLibrary(env: Environment): Promise<{ version?: string; error?: string }> {
  return new Promise((resolve) =>
    execFile(
      process.execPath,
      [...SRUN, '--probe-pmix'],
      { env: buildServerEnvironment(env) },
      (failure, version, stderr) =>
        resolve(
          failure === null
            ? { version: version.trim() }
            : { error: /^srun: error: (.*)/m.exec(stderr)?.[1] ?? failure.message },
        ),
    ),
  );
}

/** The task's variables select and configure the library. The server is no client of the step. */
function buildServerEnvironment(env: Environment): Environment {
  const own = Object.entries(process.env).filter(([name]) => !/^(PMIX|SLURM)_/.test(name));
  const selected = Object.entries(env).filter(([name]) =>
    /^(PATH$|LD_LIBRARY_PATH$|PMIX_(MCA_|.*(PREFIX|DIR)$))/.test(name),
  );
  return {
    ...Object.fromEntries([...own, ...selected]),
    // As the endpoints have told the clients. The other stores differ between releases.
    PMIX_MCA_gds: 'hash',
    PMIX_MCA_psec: 'native',
  };
}
