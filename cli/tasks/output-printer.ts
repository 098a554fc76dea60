/** Prints a task's output as raw bytes, and keeps its attempts apart. */

import type { Context } from '../core/context.ts';
import type { Restart, Stream } from './stream-options.ts';

const NEWLINE = 0x0a;

/** The stream of this process that receives each stream of the task. */
export type Destinations = Readonly<Record<Stream, Stream>>;

export class OutputPrinter {
  /** A file or program has received, on stdout, bytes of another attempt than the last. */
  hasEarlierAttempt = false;
  private readonly context: Context;
  private readonly taskNumber: string;
  private readonly destinations: Destinations;
  private readonly hasOpenLine = { stdout: false, stderr: false };
  private announcedAttempt = 0;

  constructor(context: Context, taskNumber: string, destinations: Destinations) {
    this.context = context;
    this.taskNumber = taskNumber;
    this.destinations = destinations;
  }

  print(stream: Stream, bytes: Uint8Array): void {
    const destination = this.destinations[stream];
    this.context[destination].write(bytes);
    this.hasOpenLine[destination] = bytes.at(-1) !== NEWLINE;
  }

  /** A message cannot be put into data, so a file or program learns of it from the exit code. */
  markRestart({ attempt, earlierStreams }: Restart): void {
    const { context, hasOpenLine } = this;
    const isTerminal = context.stdout.isTTY === true;
    const usedStdout = earlierStreams.some((stream) => this.destinations[stream] === 'stdout');
    if (usedStdout && !isTerminal && context.isStdoutDiscarded?.() !== true)
      this.hasEarlierAttempt = true;
    // Each rank of a gang reports the same restart.
    if (earlierStreams.length === 0 || attempt === this.announcedAttempt) return;
    this.announcedAttempt = attempt;
    const line = `mesozoo: task ${this.taskNumber} has started again; the output of attempt ${attempt} follows\n`;
    // Both streams may lead to one terminal or file, so either can have left a line open.
    const separator = hasOpenLine.stdout || hasOpenLine.stderr ? '\n' : '';
    context.stderr.write(separator + line);
    if (isTerminal && context.stderr.isTTY !== true) context.stdout.write(separator + line);
    hasOpenLine.stdout = false;
    hasOpenLine.stderr = false;
  }

  /** The error for `hasEarlierAttempt`. */
  describeEarlierAttempt(): string {
    const { taskNumber } = this;
    return `task ${taskNumber} ran more than once, and stdout has received output of an earlier attempt; for that of the last one alone, run: mesozoo logs ${taskNumber}`;
  }
}
