/** Runs the command line as a child process, with pipes or in a pseudo-terminal. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { afterEach } from 'vitest';
import { pause } from './harness.ts';

const entry = join(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
/** A shell prompt: `#` for root, `$` for other users. */
export const PROMPT = /[$#] $/;
const runs: RunningCommand[] = [];

class RunningCommand {
  readonly child: ChildProcess;
  readonly exit: Promise<number | null>;
  output = '';

  constructor(url: string, program: string, args: readonly string[], stdin: 'pipe' | 'ignore') {
    const env = { ...process.env, MESOZOO_NATS: url, SHELL: '/bin/sh', TERM: 'vt100' };
    this.child = spawn(program, args, { stdio: [stdin, 'pipe', 'pipe'], env });
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on('data', (data: Buffer) => {
        this.output += data.toString('latin1');
      });
    this.child.stdin?.on('error', () => undefined);
    this.exit = new Promise((resolve) => this.child.on('close', (code) => resolve(code)));
    runs.push(this);
  }

  type(text: string | Uint8Array): void {
    this.child.stdin!.write(text);
  }

  async waitForOutput(pattern: string | RegExp): Promise<void> {
    let ended = false;
    void this.exit.then(() => {
      ended = true;
    });
    const deadlineMs = performance.now() + 45_000;
    while (!this.output.match(pattern)) {
      if (performance.now() > deadlineMs)
        throw new Error(`timed out waiting for the output ${pattern}:\n${this.output}`);
      if (ended) throw new Error(`the command exited without printing ${pattern}:\n${this.output}`);
      await pause(20);
    }
  }
}

/**
 * Returns functions that start commands. Commands that are still running are killed after each
 * test.
 */
export function createCommandRunners(natsUrl: () => string) {
  afterEach(() => {
    for (const { child } of runs.splice(0)) child.kill('SIGKILL');
  });
  const mesozoo = (stdin: 'pipe' | 'ignore', ...args: string[]) =>
    new RunningCommand(natsUrl(), process.execPath, [entry, ...args], stdin);

  /** Runs the command in a new pseudo-terminal. The returned process' stdin is the keyboard. */
  function inTerminal(...args: string[]): RunningCommand {
    const pattern = [process.execPath, entry, ...args].map((word) => `'${word}'`).join(' ');
    const command = `tty; stty rows 30 cols 100; ${pattern}; echo "left with $?"; stty -a`;
    return new RunningCommand(
      natsUrl(),
      'script',
      ['-qef', '-E', 'always', '-c', command, '/dev/null'],
      'pipe',
    );
  }

  return { mesozoo, inTerminal };
}
