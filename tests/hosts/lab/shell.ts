/** Runs the lab's scripts. They have sessions of their own, so Ctrl-C interrupts none halfway. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { CommandResult } from '../network.ts';

/** Generous: it only catches commands that hang. */
const TIMEOUT_MS = 300_000;
/** Nothing else is inherited, so that the hosts have the default settings. */
const env = {
  PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  TEST_RUN_ID: process.env.TEST_RUN_ID,
};

export const quote = (word: string) => `'${word.replaceAll("'", `'\\''`)}'`;

const startShell = (script: string) =>
  spawn('bash', ['--norc', '-ec', script], { env, cwd: '/', detached: true });

/** After `timeoutMs`, the code is null, and the script is left running. */
export async function run(script: string, timeoutMs = TIMEOUT_MS): Promise<CommandResult> {
  const child = startShell(`exec </dev/null; ${script}`);
  const result = { out: '', all: '' };
  child.stdout.setEncoding('utf8').on('data', (text) => {
    result.out += text;
    result.all += text;
  });
  child.stderr.setEncoding('utf8').on('data', (text) => {
    result.all += text;
  });
  const signal = AbortSignal.timeout(timeoutMs);
  const [code] = await once(child, 'close', { signal }).catch(() => [null]);
  return { code, ...result };
}

/** Returns the stdout of a command that has succeeded. Otherwise throws with all of its output. */
export function requireSuccess(subject: string, { code, out, all }: CommandResult): string {
  if (code !== 0) throw new Error(`${subject.slice(0, 300)}: ${code ?? 'no exit code'}\n${all}`);
  return out.trim();
}

export const runOk = async (script: string) => requireSuccess(script, await run(script));

/**
 * Runs `setup` in a shell under `command`. The shell then keeps its namespaces alive until its stdin
 * closes, at the latest with this process, and finally runs `cleanup`.
 */
export async function hold(command: string, setup: string, cleanup = ''): Promise<ChildProcess> {
  const script = `${setup}\necho; set +e; exec &>/dev/null; read -r\n${cleanup}`;
  const child = startShell(`exec ${command} bash --norc -ec ${quote(script)}`);
  const errors = child.stderr.toArray();
  const ready = once(child.stdout, 'data').then(() => true);
  if (await Promise.race([ready, once(child, 'exit').then(() => false)])) return child;
  throw new Error(`${command} has failed: ${(await errors).join('')}`);
}
