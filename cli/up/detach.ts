/**
 * `mesozoo up --detach` forks the supervisor into the background, relays its output until it is
 * ready, and exits.
 */
import { fork } from 'node:child_process';
import { spawnWithLog } from '#runtime/basics/log-file.ts';
import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import type { RawOptions } from '#supervisor/config/options.ts';
import { formatArguments } from '#supervisor/config/settings.ts';
import { writeStdout } from './terminal.ts';

/** A message from the background supervisor to the waiting parent process. */
export type DetachedMessage =
  | { readonly text: string; readonly terminalText?: string }
  | { readonly ready: true; readonly exitCode: number };

const DETACHED_VARIABLE = 'MESOZOO_DETACHED';

export function isDetached(): boolean {
  return process.env[DETACHED_VARIABLE] === '1' && process.send !== undefined;
}

/** Forks `mesozoo up` with the command's options. Resolves with the exit code for the parent process. */
export function startDetached(data: DataDirectory, options: RawOptions): Promise<number> {
  const { example = true, link = true, detach: _detach, atBoot: _atBoot, ...others } = options;
  const flags = ['--detach', ...(example ? [] : ['--no-example']), ...(link ? [] : ['--no-link'])];
  const args = ['up', ...flags, ...formatArguments({ ...others, data: data.path })];
  const child = spawnWithLog(data.logPath('supervisor'), (log) =>
    fork(process.argv[1] as string, args, {
      detached: true,
      stdio: ['ignore', log, log, 'ipc'],
      env: { ...process.env, [DETACHED_VARIABLE]: '1' },
    }),
  );
  return new Promise((resolve) => {
    child.on('message', (message: DetachedMessage) => {
      if ('text' in message) writeStdout(message.text, message.terminalText);
      else {
        child.disconnect();
        child.unref();
        resolve(message.exitCode);
      }
    });
    child.on('exit', (code) => resolve(code ?? 1));
  });
}

/**
 * Writes the background supervisor's output to its log and, while it is connected, to the parent.
 */
export function writeDetached(text: string, terminalText = text): void {
  process.stdout.write(text);
  sendToParent({ text, terminalText });
}

export function notifyParentReady(): void {
  sendToParent({ ready: true, exitCode: Number(process.exitCode ?? 0) });
}

/**
 * Errors are ignored: the parent may just have exited (`up --detach | head`), and that must not
 * stop the cluster.
 */
function sendToParent(message: DetachedMessage): void {
  if (process.connected) process.send?.(message, () => undefined);
}
