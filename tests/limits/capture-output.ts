import { spawn } from 'node:child_process';
import { sendSignal } from '#runtime/agent/linux/signals.ts';

/**
 * Returns stdout and stderr. Uses a new session, because user-mode-linux signals its whole process
 * group when it exits.
 */
export async function captureOutput(
  [program, ...args]: readonly string[],
  directory: string,
  timeoutMs: number,
  account = {},
): Promise<string> {
  const child = spawn(program!, args, {
    ...account,
    cwd: directory,
    env: { PATH: process.env.PATH, HOME: directory },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const killAll = () => sendSignal(-child.pid!, 'SIGKILL');
  const timer = setTimeout(killAll, timeoutMs);
  const pieces = await Promise.all([child.stdout.toArray(), child.stderr.toArray()]);
  clearTimeout(timer);
  return pieces.flat().join('');
}
