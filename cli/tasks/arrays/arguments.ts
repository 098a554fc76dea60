/**
 * Parses the array options of `submit`: `--array 1-500%20`, `--each FILE`, and `::: a b c` after
 * the command.
 */

import { InvalidArgumentError } from 'commander';
import { limits } from '#protocol/core/limits.ts';
import { MARK, scanScript } from '#protocol/core/shell-script.ts';
import { findPlaceholders } from '#protocol/tasks/arrays/array-values.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { readInputSync, toInputLabel } from '../../core/bounded-input.ts';

type ArrayInput = NonNullable<SubmitInput['array']>;

export interface ArrayOptions {
  readonly array?: ArrayInput;
  readonly each?: readonly string[];
  readonly atOnce?: number;
  readonly maxFails?: number;
}

/**
 * Parses `1-500`, `1,3,5-9` or `0-100:10`. As in Slurm, a suffix `%20` limits how many elements run
 * concurrently.
 */
export function parseArrayOption(text: string): ArrayInput {
  const [, indices = '', atOnce] = /^([^%]+)(?:%(\d{1,7}))?$/.exec(text.trim()) ?? [];
  const count = parseIndices(indices)?.count;
  if ((count ?? 0) > limits.arrayElements || /\d{10}/.test(indices))
    throw new InvalidArgumentError(
      `Expected at most ${limits.arrayElements} elements, with indices of up to nine digits. Give each element more of the work.`,
    );
  if (count === undefined || Number(atOnce) === 0)
    throw new InvalidArgumentError('Expected for example 1-500, 1-500%20, 1,3,5-9 or 0-100:10.');
  return { indices, ...(atOnce !== undefined && { atOnce: Number(atOnce) }) };
}

/** Reads the lines of a file that are not blank; `-` means stdin. */
export function readLines(file: string): readonly string[] {
  // A request is much smaller, but its refusal can name the number of lines.
  const limit = { bytesMax: limits.documentBytes, remedy: 'let each element read its own line' };
  let text: string;
  try {
    text = decodeText(readInputSync(file === '-' ? 0 : file, limit), toInputLabel(file));
  } catch (error) {
    throw new InvalidArgumentError(`${(error as Error).message}.`);
  }
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  if (lines.length === 0) throw new InvalidArgumentError('The file is empty.');
  return lines;
}

/**
 * Separates the command from the values after `:::` and builds the array request. As with
 * `parallel` and `xargs`, a value replaces `{}`, or is appended if the command has no placeholder.
 */
export function extractArray(
  words: readonly string[],
  { array, each, atOnce, maxFails }: ArrayOptions,
): { readonly words: readonly string[]; readonly array?: ArrayInput } {
  const at = words.indexOf(':::');
  const values = at < 0 ? each : words.slice(at + 1);
  const command = at < 0 ? words : words.slice(0, at);
  const sources = [array, each, at < 0 ? undefined : values].filter((one) => one !== undefined);
  if (sources.length > 1) throw new InvalidArgumentError('use only one of --array, --each and :::');
  if (at !== words.lastIndexOf(':::'))
    throw new InvalidArgumentError(
      'only one ::: is allowed; for all pairs, let the shell expand ::: {a,b}/{1,2} and use {//} and {/} in the command',
    );
  if ((atOnce ?? maxFails) !== undefined && sources.length === 0)
    throw new InvalidArgumentError(
      `${atOnce === undefined ? '--max-fails' : '--at-once'} requires --array, --each or :::`,
    );
  const limit = {
    ...(atOnce !== undefined && { atOnce }),
    ...(maxFails !== undefined && { maxFails }),
  };
  refuseParallelSyntax(words, command, values !== undefined);
  if (values === undefined) return { words, ...(array && { array: { ...array, ...limit } }) };
  if (values.length === 0)
    throw new InvalidArgumentError('::: must be followed by one value or more');
  const usesValue = command.some(
    (word) => findPlaceholders(word).length > 0 || word.includes('MESOZOO_VALUE'),
  );
  return {
    words: usesValue ? command : appendPlaceholder(command),
    array: { values: [...values], ...limit },
  };
}

/** GNU parallel has more separators and placeholders than we do. They would reach the command as text. */
function refuseParallelSyntax(
  words: readonly string[],
  command: readonly string[],
  hasValues: boolean,
): void {
  const line = command.join(' ');
  if (/\bparallel\b/.test(line)) return;
  const separator = words.find((word) => /^(::::\+?|:::\+)$/.test(word));
  if (separator !== undefined)
    throw new InvalidArgumentError(`${separator} is not supported: use --each FILE, or one :::`);
  // In `${1}`, `[a-z]{1}`, `\d{1}`, `^.{1}` and beside `{0}`, the braces belong to another language.
  const [placeholder] =
    /(?<![$\])]|\\\w|\^\.|\{0\}.*)\{([#%]|1[./]{0,2})\}(?!.*\{0\})/.exec(line) ?? [];
  if (hasValues && placeholder !== undefined)
    throw new InvalidArgumentError(
      `${placeholder} is not supported: write {} for the value, or $MESOZOO_INDEX for its number`,
    );
}

function appendPlaceholder(command: readonly string[]): readonly string[] {
  if (command.length !== 1 || !/\s/.test(command[0]!)) return [...command, '{}'];
  const line = command[0]!.trimEnd();
  const { at, commandAt, context, isComment } = scanScript(`${line} ${MARK}`).at(-1)!;
  // After `;` the value would be run, and in a comment it would be lost.
  if (context !== 'word' || isComment || line.slice(commandAt, at) === '')
    throw new InvalidArgumentError(
      'the value cannot be appended to this command: write {} where it belongs',
    );
  return [`${line} {}`];
}
