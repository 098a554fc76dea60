/** Where the tasks of a step read and write: the streams of srun, or files by `--input`, `--output` and `--error`. */
import { appendFileSync, constants, createReadStream, mkdirSync, openSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { Readable } from 'node:stream';
import { fillPattern, type PatternValues } from '../../../protocol/tasks/spec/file-patterns.ts';
import type { Stream } from '../../tasks/stream.ts';
import type { Options } from '../getopt.ts';
import type { TakeOutput } from './local-task.ts';

/** A longer line is passed on in pieces. */
const LINE_BYTES_MAX = 64 * 1024;

export type Descriptors = readonly [stdin: number, stdout: number, stderr: number];

export class StepFiles {
  private readonly options: Options;
  private readonly cwd: string;
  private readonly flags: number;
  private readonly written = new Map<string, number>();

  constructor(options: Options, cwd: string, appends: boolean) {
    const { O_WRONLY, O_CREAT, O_APPEND, O_TRUNC } = constants;
    this.options = options;
    this.cwd = cwd;
    this.flags = O_WRONLY | O_CREAT | O_APPEND | (appends ? 0 : O_TRUNC);
  }

  /** For the task with these values. Throws what the system says. */
  open(values: PatternValues): Descriptors {
    const { options } = this;
    /** Undefined for the stream of srun, which a number gives to that task alone. */
    const pathOf = (pattern = 'all') => {
      if (pattern === 'all' || pattern === String(values.t)) return undefined;
      return /^(none|\d+)$/.test(pattern)
        ? '/dev/null'
        : resolve(this.cwd, fillPattern(pattern, values));
    };
    const input = pathOf(options.get('input'));
    const output = pathOf(options.get('output'));
    const error = pathOf(options.get('error') ?? options.get('output'));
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

export function inputOf([fd]: Descriptors): Readable {
  return fd === 0 ? process.stdin.setMaxListeners(0) : createReadStream('', { fd });
}

/** Of one task: whole lines, so that those of several are not mixed, each behind the label. */
export class TaskOutput {
  /** Why something could not be written. */
  problem: string | undefined;
  private readonly descriptors: Descriptors;
  private readonly label: string;
  private readonly keptMax: number;
  /** In latin1, which keeps every byte. */
  private readonly kept = { stdout: '', stderr: '' };

  constructor(descriptors: Descriptors, label: string, isUnbuffered: boolean) {
    this.descriptors = descriptors;
    this.label = label;
    this.keptMax = isUnbuffered && label === '' ? 0 : LINE_BYTES_MAX;
  }

  readonly take: TakeOutput = (stream, bytes) => {
    const text = this.kept[stream] + bytes.toString('latin1');
    const whole = text.lastIndexOf('\n') + 1;
    const cut = text.length - whole > this.keptMax ? text.length : whole;
    this.kept[stream] = text.slice(cut);
    return this.write(stream, text.slice(0, cut));
  };

  end(): void {
    for (const stream of ['stdout', 'stderr'] as const) void this.write(stream, this.kept[stream]);
  }

  private write(stream: Stream, text: string): ReturnType<TakeOutput> {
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
      this.problem = `its ${stream} cannot be written: ${(error as Error).message}`;
    }
    return undefined;
  }
}
