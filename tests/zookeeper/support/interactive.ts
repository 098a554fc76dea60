/**
 * Drives an interactive program through stdin, and reads its stdout and stderr merged as on a
 * terminal.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';

const OUTPUT_TIMEOUT_MS = 60_000;

export class InteractiveProcess {
  readonly #process: ChildProcessWithoutNullStreams;
  /** Output that has not been consumed yet. */
  #output = '';
  #wake: () => void = () => undefined;

  constructor(program: string, args: readonly string[]) {
    // One pipe for both streams preserves the order of their output.
    this.#process = spawn('/bin/sh', ['-c', 'exec "$0" "$@" 2>&1', program, ...args]);
    this.#process.stdout.setEncoding('utf8').on('data', (text: string) => {
      this.#output += text;
      this.#wake();
    });
    // A failed write surfaces when `waitFor` does not see the expected output.
    this.#process.stdin.on('error', () => undefined);
    this.#process.on('exit', () => this.#wake());
  }

  type(line: string): void {
    this.#process.stdin.write(`${line}\n`);
  }

  /** Waits for `text`, and consumes the output through it. Returns the output before it. */
  async waitFor(text: string): Promise<string> {
    const deadlineMs = performance.now() + OUTPUT_TIMEOUT_MS;
    for (;;) {
      const at = this.#output.indexOf(text);
      if (at >= 0) {
        const before = this.#output.slice(0, at);
        this.#output = this.#output.slice(at + text.length);
        return before;
      }
      const remainingMs = deadlineMs - performance.now();
      if (remainingMs <= 0 || this.#hasEnded)
        throw new Error(`expected "${text}", but the output was:\n${this.#output}`);
      await this.#waitForActivity(remainingMs);
    }
  }

  /** Waits for the program to exit, and returns its exit code. */
  async waitForExit(): Promise<number | null> {
    if (!this.#hasEnded) await once(this.#process, 'exit');
    return this.#process.exitCode;
  }

  async stop(): Promise<void> {
    if (this.#hasEnded) return;
    const exited = once(this.#process, 'exit');
    this.#process.kill('SIGKILL');
    await exited;
  }

  get #hasEnded(): boolean {
    return this.#process.exitCode !== null || this.#process.signalCode !== null;
  }

  #waitForActivity(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, timeoutMs);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}
