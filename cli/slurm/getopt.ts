/**
 * Parses options like getopt_long(3), as Slurm does. Commander and `parseArgs` support neither
 * abbreviations (`--job=x`) nor optional attached values (`--exclusive=user`), and job scripts use
 * both.
 */
import { failUsage } from './command.ts';

export interface Syntax {
  readonly usage: string;
  /**
   * Whitespace-separated definitions: `hold` or `H|hold` is a flag, `t|time=` requires a value, and
   * `nice?` takes an optional attached value. The command must read each of them.
   */
  readonly options: string;
  /** Options with which mesozoo calls the command itself. `--help` omits them. */
  readonly internal?: string;
  /** Slurm options that are accepted without effect: why no result changes, by definitions. */
  readonly ignored?: Readonly<Record<string, string>>;
  /** Slurm options that cannot be honoured: the cause and the remedy, by definitions. */
  readonly refused?: Readonly<Record<string, string>>;
  /** Stop parsing at the first operand; the rest belongs to the script or program. */
  readonly endsAtOperand?: boolean;
}

export interface Option {
  readonly name: string;
  /** Empty if the option has no value. */
  readonly value: string;
  readonly isIgnored?: boolean;
}

/** Parsed options, by long name and in command-line order. */
export class Options {
  readonly all: readonly Option[];

  constructor(all: readonly Option[]) {
    this.all = all;
  }

  has(name: string): boolean {
    return this.last(name) !== undefined;
  }

  get(name: string): string | undefined {
    return this.last(name)?.value;
  }

  /** Returns the last of the named options, which decides between mutually exclusive ones. */
  last(...names: string[]): Option | undefined {
    return this.all.findLast(({ name }) => names.includes(name));
  }

  /** Throws BAD_ARGUMENT if `reader` cannot parse the value. */
  read<Value>(name: string, reader: Reader<Value>): Value | undefined {
    const text = this.get(name);
    if (text === undefined) return undefined;
    return (
      reader.read(text) ??
      failUsage(`Invalid --${name} specification "${text}": expected ${reader.expected}`)
    );
  }

  /** Returns the comma-separated values of all occurrences. */
  list(...names: string[]): string[] | undefined {
    const selected = this.all.filter(({ name }) => names.includes(name));
    if (selected.length === 0) return undefined;
    return selected
      .flatMap(({ value }) => value.split(',').map((word) => word.trim()))
      .filter(Boolean);
  }
}

export interface Reader<Value> {
  readonly expected: string;
  read(text: string): Value | undefined;
}

/** Throws BAD_ARGUMENT for an unknown, malformed or refused option. */
export function readOptions(
  words: readonly string[],
  syntax: Syntax,
): { options: Options; operands: string[] } {
  const known = [
    ...parseDefinitions(`${syntax.options} ${syntax.internal ?? ''} h|help usage V|version`, false),
    ...parseDefinitions(Object.keys(syntax.ignored ?? {}).join(' '), true),
    ...Object.entries(syntax.refused ?? {}).flatMap(([text, refusal]) =>
      parseDefinitions(text, false, refusal),
    ),
  ];
  const all: Option[] = [];
  const operands: string[] = [];
  const remaining = [...words];
  const addOption = (word: string, found: Definition | undefined, attached: string | undefined) => {
    const { name, takes, isIgnored, refusal } =
      found ?? failUsage(`unrecognized option '${word}'; --help lists the supported options`);
    if (refusal !== undefined) failUsage(`option '--${name}' is not supported: ${refusal}`);
    if (takes === '' && attached !== undefined) failUsage(`option '--${name}' takes no value`);
    const value = attached ?? (takes === '=' ? remaining.shift() : '');
    all.push({
      name,
      isIgnored,
      value: value ?? failUsage(`option '${word}' requires an argument`),
    });
  };
  for (
    let word = remaining.shift();
    word !== undefined && word !== '--';
    word = remaining.shift()
  ) {
    const [, name, value] = /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name !== undefined) addOption(word, findDefinition(known, name), value);
    else if (/^-[^-]/.test(word)) {
      const found = known.find(({ letter }) => letter === word[1]);
      const rest = word.slice(2) || undefined;
      const isFlag = found?.takes === '';
      addOption(word, found, isFlag ? undefined : rest);
      if (isFlag && rest !== undefined) remaining.unshift(`-${rest}`);
    } else {
      operands.push(word);
      if (syntax.endsAtOperand === true) break;
    }
  }
  return { options: new Options(all), operands: [...operands, ...remaining] };
}

export function formatHelp({ usage, options, ignored = {} }: Syntax): string[] {
  const values: Readonly<Record<string, string>> = { '=': '=VALUE', '?': '[=VALUE]' };
  return [
    `Usage: ${usage}`,
    '',
    "This is mesozoo's implementation; docs/integrations/slurm.md lists the differences. Options, as in Slurm:",
    ...parseDefinitions(options, false).map(
      ({ letter, name, takes }) =>
        `  ${letter ? `-${letter},` : '   '} --${name}${values[takes] ?? ''}`,
    ),
    '',
    'Accepted without effect:',
    ...Object.entries(ignored).map(([text, reason]) => {
      const names = parseDefinitions(text, true).map(({ name }) => `--${name}`);
      return `  ${names.join(', ')}: ${reason}`;
    }),
  ];
}

type Definition = ReturnType<typeof parseDefinitions>[number];

export function parseDefinitions(text: string, isIgnored: boolean, refusal?: string) {
  return [...text.matchAll(/(?:(\w)\|)?([\w-]+)([=?]?)/g)].map(
    ([, letter, name = '', takes = '']) => ({ letter, name, takes, isIgnored, refusal }),
  );
}

function findDefinition(known: readonly Definition[], selected: string): Definition | undefined {
  const matches = known.filter(({ name }) => name.startsWith(selected));
  const exact = matches.find(({ name }) => name === selected);
  if (exact === undefined && matches.length > 1)
    failUsage(
      `option '--${selected}' is ambiguous: ${matches.map(({ name }) => `--${name}`).join(' ')}`,
    );
  return exact ?? matches[0];
}
