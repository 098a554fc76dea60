/**
 * Determines what the word under the cursor should complete to. Uses the commander program itself,
 * so it is always up to date.
 */
import type { Argument, Command, Option } from 'commander';
import type { AddressOptions } from '../core/config/address.ts';

export interface Candidate {
  readonly value: string;
  readonly description?: string | undefined;
}

export interface CompletionTarget {
  /** Command and option names that start with the typed word. */
  readonly fixed: readonly Candidate[];
  /** The name of the expected value in the usage text: `task` for `<task>`. */
  readonly placeholder?: string;
  readonly choices?: readonly string[];
  /** The part of the word before the value, such as `--state=running,`. */
  readonly before: string;
  /** The part of the value that has been typed. */
  readonly prefix: string;
  readonly command: Command;
  /** The number of positional arguments before the word. */
  readonly position: number;
  /** The connection options that have been typed. */
  readonly address: AddressOptions;
  readonly auth?: string;
}

/**
 * `words` excludes the program's name. The last word is the one being completed, and may be empty.
 */
export function findCompletionTarget(program: Command, words: readonly string[]): CompletionTarget {
  const typed = words.at(-1) ?? '';
  const line = parseLine(program, words.slice(0, -1));
  const { command, pending, optionsEnded, values } = line;
  const common = {
    command,
    position: line.positionals,
    address: {
      nats: values.nats,
      cluster: values.cluster,
      context: values.context,
      config: values.config,
    },
    ...(values.auth !== undefined && { auth: values.auth }),
  };
  if (pending !== undefined)
    return { ...common, fixed: [], ...describeOptionValue(pending, '', typed) };
  const equals = /^(--[^=]+=)(.*)$/s.exec(typed);
  if (equals !== null && !optionsEnded) {
    const option = findOption(command, equals[1]!.slice(0, -1));
    if (option === undefined) return { ...common, fixed: [], before: '', prefix: typed };
    return { ...common, fixed: [], ...describeOptionValue(option, equals[1]!, equals[2]!) };
  }
  if (typed.startsWith('-') && !optionsEnded) {
    const fixed = optionCandidates(command).filter(({ value }) => value.startsWith(typed));
    return { ...common, fixed, before: '', prefix: typed };
  }
  const fixed =
    line.positionals > 0
      ? []
      : visibleCommands(command)
          .map((each) => ({ value: each.name(), description: each.description() }))
          .filter(({ value }) => value.startsWith(typed));
  const argument = getArgument(command, line.positionals);
  return {
    ...common,
    fixed,
    before: '',
    prefix: typed,
    ...(argument !== undefined && {
      placeholder: argument.name(),
      ...(argument.argChoices !== undefined && { choices: argument.argChoices }),
    }),
  };
}

interface ParsedLine {
  readonly command: Command;
  /** An option that still needs its value. */
  readonly pending: Option | undefined;
  readonly optionsEnded: boolean;
  readonly positionals: number;
  readonly values: Readonly<Record<string, string>>;
}

function parseLine(program: Command, words: readonly string[]): ParsedLine {
  let command = program;
  let pending: Option | undefined;
  let optionsEnded = false;
  let positionals = 0;
  const values: Record<string, string> = {};
  for (const word of words) {
    if (pending !== undefined) {
      values[pending.attributeName()] = word;
      pending = undefined;
    } else if (optionsEnded) positionals += 1;
    else if (word === '--') optionsEnded = true;
    else if (word.startsWith('-') && word !== '-') {
      const [flag = '', ...value] = word.split('=');
      const option = findOption(command, flag);
      if (option === undefined || !takesValue(option)) continue;
      if (value.length > 0) values[option.attributeName()] = value.join('=');
      else pending = option;
    } else {
      const subcommand =
        positionals === 0 ? visibleCommands(command).find(isNamed(word)) : undefined;
      if (subcommand !== undefined) command = subcommand;
      else positionals += 1;
      // Everything after the program to run belongs to that program.
      if (getArgument(command, 0)?.name() === 'command' && positionals > 0) optionsEnded = true;
    }
  }
  return { command, pending, optionsEnded, positionals, values };
}

function isNamed(word: string): (command: Command) => boolean {
  return (command) => command.name() === word || command.aliases().includes(word);
}

export function visibleCommands(command: Command): Command[] {
  return command.createHelp().visibleCommands(command);
}

function getArgument(command: Command, index: number): Argument | undefined {
  const all = command.registeredArguments;
  const last = all.at(-1);
  return all[index] ?? (last?.variadic === true ? last : undefined);
}

/** In a group of short flags such as `-abc`, only the last one may take a value. */
function findOption(command: Command, flag: string): Option | undefined {
  const last = /^-[^-]/.test(flag) ? `-${flag.at(-1)}` : flag;
  return command.options.find(
    ({ long, short }) => long === flag || short === flag || short === last,
  );
}

function takesValue(option: Option): boolean {
  return option.required || option.optional;
}

function optionCandidates(command: Command): Candidate[] {
  return command
    .createHelp()
    .visibleOptions(command)
    .map((option) => ({
      value: option.long ?? option.short ?? '',
      description: option.description,
    }));
}

/**
 * Describes an option's value, such as `<states>` of `--state <states>`. In a list, the last item
 * is completed.
 */
function describeOptionValue(option: Option, before: string, typed: string) {
  const placeholder = getPlaceholder(option);
  const comma = placeholder.endsWith('s') ? typed.lastIndexOf(',') + 1 : 0;
  return {
    placeholder,
    ...(option.argChoices !== undefined && { choices: option.argChoices }),
    before: before + typed.slice(0, comma),
    prefix: typed.slice(comma),
  };
}

export function getPlaceholder(option: Option): string {
  return /[<[]([^>\].]+)/.exec(option.flags)?.[1] ?? '';
}
