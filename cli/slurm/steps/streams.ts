/**
 * The stdin, stdout and stderr of a step's tasks: srun's own streams, or the files of `--input`,
 * `--output` and `--error`.
 */
import { appendFileSync, constants, createReadStream, mkdirSync, openSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { Readable } from 'node:stream';
import { fillPattern, type PatternValues } from '#protocol/tasks/spec/file-patterns.ts';
import type { Stream } from '../../tasks/stream-options.ts';
import type { Options } from '../getopt.ts';
import type { OutputHandler } from './local-task.ts';

/** A longer line is written in parts. */
const LINE_BYTES_MAX = 64 * 1024;

export type Descriptors = readonly [stdin: number, stdout: number, stderr: number];

export class StepFiles {
  private readonly options: Options;
  private readonly cwd: string;
  private readonly flags: number;
  private readonly written = new Map<string, number>();

  constructor(options: Options, cwd: string, jobAppends: boolean) {
    const appends = options.get('open-mode')?.startsWith('a') ?? jobAppends;
    const { O_WRONLY, O_CREAT, O_APPEND, O_TRUNC } = constants;
    this.options = options;
    this.cwd = cwd;
    this.flags = O_WRONLY | O_CREAT | O_APPEND | (appends ? 0 : O_TRUNC);
  }

  /** Opens the files of the task with these pattern values. Throws the system's error. */
  open(values: PatternValues): Descriptors {
    const { options } = this;
    /**
     * Returns undefined for srun's own stream. A numeric pattern connects that stream to the task
     * of that rank only.
     */
    const resolvePattern = (pattern = 'all') => {
      if (pattern === 'all' || pattern === String(values.t)) return undefined;
      return /^(none|\d+)$/.test(pattern)
        ? '/dev/null'
        : resolve(this.cwd, fillPattern(pattern, values));
    };
    // Only task 0 reads from the terminal of `--pty`.
    const input = resolvePattern(options.get('input') ?? (options.has('pty') ? '0' : undefined));
    const output = resolvePattern(options.get('output'));
    const error = resolvePattern(options.get('error') ?? options.get('output'));
    return [
      input ? openSync(input, 'r') : 0,
      output ? this.create(output) : 1,
      error ? this.create(error) : 2,
    ];
  }

  private create(path: string): number {
    if (!this.written.has(path)) {
      mkdirSync(dirname(path), { recursive: true });
      this.written.set(path, openSync(path, this.flags));
    }
    return this.written.get(path)!;
  }
}

export function openInput([fd]: Descriptors): Readable {
  return fd === 0 ? process.stdin.setMaxListeners(0) : createReadStream('', { fd });
}

/**
 * Writes one task's output in whole, optionally labelled lines, so that lines of different tasks
 * never interleave.
 */
export class TaskOutput {
  /** The error message, if a write has failed. */
  error: string | undefined;
  private readonly descriptors: Descriptors;
  private readonly label: string;
  private readonly partialMax: number;
  /** The unterminated last line of each stream, in latin1, which preserves every byte. */
  private readonly partial = { stdout: '', stderr: '' };

  constructor(descriptors: Descriptors, label: string, isUnbuffered: boolean) {
    this.descriptors = descriptors;
    this.label = label;
    this.partialMax = isUnbuffered && label === '' ? 0 : LINE_BYTES_MAX;
  }

  readonly onOutput: OutputHandler = (stream, bytes) => {
    const text = this.partial[stream] + bytes.toString('latin1');
    const whole = text.lastIndexOf('\n') + 1;
    const cut = text.length - whole > this.partialMax ? text.length : whole;
    this.partial[stream] = text.slice(cut);
    return this.write(stream, text.slice(0, cut));
  };

  end(): void {
    for (const stream of ['stdout', 'stderr'] as const)
      void this.write(stream, this.partial[stream]);
  }

  private write(stream: Stream, text: string): ReturnType<OutputHandler> {
    if (text === '') return undefined;
    const { label } = this;
    const labelled =
      label === '' ? text : `${label}${text.replace(/\n$/, '').replaceAll('\n', `\n${label}`)}\n`;
    const descriptor = this.descriptors[stream === 'stdout' ? 1 : 2];
    if (descriptor <= 2)
      return new Promise((done) => process[stream].write(labelled, 'latin1', done));
    try {
      appendFileSync(descriptor, labelled, 'latin1');
    } catch (error) {
      this.error = `its ${stream} cannot be written: ${(error as Error).message}`;
    }
    return undefined;
  }
}
