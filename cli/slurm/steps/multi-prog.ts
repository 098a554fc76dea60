/** `srun --multi-prog FILE`: each line of the file has ranks, a program and its arguments. */
import { failUsage } from '../command.ts';
import { readOptionFile } from '../job-options.ts';

const RANK_MAX = 65_535;

interface Line {
  readonly number: number;
  /** Undefined for `*`, which stands for all ranks without another line. */
  readonly ranks: readonly number[] | undefined;
  readonly words: readonly string[];
}

export class MultiProgram {
  private readonly path: string;
  private readonly lines: readonly Line[];

  /** Throws BAD_ARGUMENT. */
  constructor(path: string, text = readOptionFile({ name: 'multi-prog', value: path })) {
    this.path = path;
    this.lines = text
      .replace(/\\\n/g, '')
      .split('\n')
      .flatMap((line, at) => (/^\s*(#|$)/.test(line) ? [] : [this.parseLine(line, at + 1)]));
  }

  /** The number of tasks that the file implies; undefined if it has a `*`. */
  get tasks(): number | undefined {
    if (this.lines.length === 0 || this.lines.some(({ ranks }) => !ranks)) return undefined;
    return this.lines.flatMap(({ ranks }) => ranks!).reduce((a, b) => Math.max(a, b)) + 1;
  }

  /**
   * Returns the command of each rank, followed by `extra`. `%t` is the rank, and `%o` its position
   * among the ranks of its line. Throws BAD_ARGUMENT unless each rank has exactly one line.
   */
  expand(tasks: number, extra: readonly string[]): string[][] {
    const commands = new Map<number, string[]>();
    const all = Array.from({ length: tasks }, (_, rank) => rank);
    for (const { number, ranks, words } of this.lines)
      for (const [offset, rank] of (ranks ?? all).entries()) {
        if (rank >= tasks) this.refuseLine(number, `Invalid task id, ${rank} >= ntasks`);
        if (commands.has(rank) && ranks)
          this.refuseLine(number, `Duplicate record for task ${rank}`);
        if (commands.has(rank)) continue;
        const fill = (word: string) =>
          word.replace(/\\(.)|'([^']*)'|%([to])/g, (_, escaped, quoted, letter) =>
            String(escaped ?? quoted ?? (letter === 't' ? rank : offset)),
          );
        commands.set(rank, [...words.map(fill), ...extra]);
      }
    return all.map(
      (rank) =>
        commands.get(rank) ??
        failUsage(`Configuration file ${this.path} invalid, no record for task id ${rank}`),
    );
  }

  /** As in Slurm, single quotes and backslashes protect spaces, and double quotes do not. */
  private parseLine(line: string, number: number): Line {
    const [list = '', ...words] = line.match(/(?:\\.|'[^']*'|[^\s'])+|'/g) ?? [];
    if (words.length === 0) this.refuseLine(number, 'expected ranks and a program');
    if (words.includes("'")) this.refuseLine(number, "Unmatched '");
    if (list === '*') return { number, ranks: undefined, words };
    const ranks = list.split(',').flatMap((part) => {
      const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(part) ?? [];
      const [from, to] = [Number(first), Number(last)];
      if (!(from <= to && to <= RANK_MAX))
        this.refuseLine(number, `expected ranks such as 0, 1-3,5 or *, not "${list}"`);
      return Array.from({ length: to - from + 1 }, (_, at) => from + at);
    });
    return { number, ranks, words };
  }

  private refuseLine(number: number, reason: string): never {
    return failUsage(`Line ${number} of configuration file ${this.path} invalid: ${reason}`);
  }
}
