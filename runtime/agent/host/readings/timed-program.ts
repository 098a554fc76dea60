/** Runs a program that inspects the host, and that may hang in a driver or on a mount. */
import { runProgram } from '../../wrapper/launcher.ts';

/** 128 + SIGKILL */
const KILLED = 137;
const KILL_WAIT_MS = 500;
const LINE_CHARACTERS_MAX = 200;
/**
 * timeout(1) creates a process group. A process that is left in it would keep the output open, and
 * the shell's own notice of a kill is not part of the output.
 */
const SCRIPT = `exec 2>/dev/null
timeout -s KILL "$@" 2>&1 &
wait $!; status=$?
kill -KILL -$!
exit $status`;

export interface ProgramResult {
  /** stdout and stderr. Empty after a timeout. */
  readonly output: string;
  /** Such as `exited with 1`. */
  readonly failure?: string;
  readonly status?: number;
  readonly hasTimedOut?: boolean;
}

export class TimedProgram {
  private readonly timeoutMs: number;
  /** A process that is blocked in the kernel cannot be killed, so no second one is started. */
  private isRunning = false;

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  /** Resolves shortly after the timeout at the latest. Calls must not overlap. Never rejects. */
  async run(argv: readonly string[]): Promise<ProgramResult> {
    const seconds = this.timeoutMs / 1000;
    const timedOut = { output: '', failure: `timed out after ${seconds} s`, hasTimedOut: true };
    if (this.isRunning) return timedOut;
    this.isRunning = true;
    const { promise, resolve } = Promise.withResolvers<ProgramResult>();
    const timer = setTimeout(resolve, this.timeoutMs + KILL_WAIT_MS, timedOut).unref();
    void runProgram(['/bin/sh', '-c', SCRIPT, 'sh', String(seconds), ...argv]).then(
      ({ status, output }) => {
        this.isRunning = false;
        clearTimeout(timer);
        if (status === KILLED) resolve(timedOut);
        else
          resolve(status === 0 ? { output } : { output, status, failure: `exited with ${status}` });
      },
    );
    return promise;
  }
}

/** Shortens a line of a program's output, and removes its control characters. */
export function toReasonLine(line: string): string {
  return line
    .replace(/\p{Cc}+/gu, ' ')
    .trim()
    .slice(0, LINE_CHARACTERS_MAX);
}
