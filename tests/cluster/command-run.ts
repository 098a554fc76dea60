/** The command line as a process, with pipes or in a terminal. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { afterEach } from 'vitest';
import { pause } from './harness.ts';

const entry = join(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
/** Root has another one. */
export const PROMPT = /[$#] $/;
const runs: Run[] = [];

class Run {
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

  async says(words: string | RegExp): Promise<void> {
    let ended = false;
    void this.exit.then(() => {
      ended = true;
    });
    const untilMs = performance.now() + 45_000;
    while (!this.output.match(words)) {
      if (performance.now() > untilMs) throw new Error(`it never said ${words}:\n${this.output}`);
      if (ended) throw new Error(`it ended without saying ${words}:\n${this.output}`);
      await pause(20);
    }
  }
}

/** What a test leaves running is killed after it. */
export function commandsOn(natsUrl: () => string) {
  afterEach(() => {
    for (const { child } of runs.splice(0)) child.kill('SIGKILL');
  });
  const mesozoo = (stdin: 'pipe' | 'ignore', ...args: string[]) =>
    new Run(natsUrl(), process.execPath, [entry, ...args], stdin);

  /** In a terminal of its own, whose keys are this one's standard input. */
  function inTerminal(...args: string[]): Run {
    const words = [process.execPath, entry, ...args].map((word) => `'${word}'`).join(' ');
    const command = `tty; stty rows 30 cols 100; ${words}; echo "left with $?"; stty -a`;
    return new Run(
      natsUrl(),
      'script',
      ['-qef', '-E', 'always', '-c', command, '/dev/null'],
      'pipe',
    );
  }

  return { mesozoo, inTerminal };
}
