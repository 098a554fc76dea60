/** Reads what `submit` is told about arrays: `--array 1-500%20`, `--each FILE`, and `::: a b c` behind the command. */
import { readFileSync } from 'node:fs';
import { InvalidArgumentError } from 'commander';
import { limits } from '../../../protocol/core/limits.ts';
import { placeholdersIn } from '../../../protocol/tasks/arrays/array-values.ts';
import { parseIndices } from '../../../protocol/tasks/arrays/index-ranges.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';

type ArrayInput = NonNullable<SubmitInput['array']>;

export interface ArrayOptions {
  readonly array?: ArrayInput;
  readonly each?: readonly string[];
  readonly atOnce?: number;
}

/** `1-500`, `1,3,5-9`, `0-100:10`; with `%20`, so many at one time, as Slurm writes it. */
export function arrayValue(text: string): ArrayInput {
  const [, indices = '', atOnce] = /^([^%]+)(?:%(\d{1,7}))?$/.exec(text.trim()) ?? [];
  const count = parseIndices(indices)?.count;
  if ((count ?? 0) > limits.arrayElements || /\d{10}/.test(indices))
    throw new InvalidArgumentError(
      `Expected ${limits.arrayElements} elements at the most, with indices of up to nine digits: let each do more of the work.`,
    );
  if (count === undefined || Number(atOnce) === 0)
    throw new InvalidArgumentError('Expected for example 1-500, 1-500%20, 1,3,5-9 or 0-100:10.');
  return { indices, ...(atOnce !== undefined && { atOnce: Number(atOnce) }) };
}

/** The lines of a file, without those that are empty; `-` is standard input. */
export function linesOf(file: string): readonly string[] {
  let text: string;
  try {
    text = readFileSync(file === '-' ? 0 : file, 'utf8');
  } catch (error) {
    throw new InvalidArgumentError(`It cannot be read: ${(error as Error).message}.`);
  }
  const lines = text
    .replace(/^\uFEFF/, '')
    .split(/\r?\n/)
    .filter((line) => line !== '');
  if (lines.length === 0) throw new InvalidArgumentError('It has no lines.');
  return lines;
}

/**
 * The command without the values behind `:::`, and the array that it is to be. A value goes where `{}` stands, and behind
 * the last word where it stands nowhere, as with `parallel` and `xargs`.
 */
export function withArray(
  words: readonly string[],
  { array, each, atOnce }: ArrayOptions,
): { readonly words: readonly string[]; readonly array?: ArrayInput } {
  const at = words.indexOf(':::');
  const values = at < 0 ? each : words.slice(at + 1);
  const command = at < 0 ? words : words.slice(0, at);
  const given = [array, each, at < 0 ? undefined : values].filter((one) => one !== undefined);
  if (given.length > 1)
    throw new InvalidArgumentError('give one of --array, --each and ::: (several values)');
  if (at !== words.lastIndexOf(':::'))
    throw new InvalidArgumentError(
      'give one ::: only; for all pairs let the shell make them: ::: {a,b}/{1,2}, with {//} and {/} in the command',
    );
  if (atOnce !== undefined && given.length === 0)
    throw new InvalidArgumentError('--at-once goes with --array, --each or :::');
  const limit = atOnce !== undefined && { atOnce };
  if (values === undefined) return { words, ...(array && { array: { ...array, ...limit } }) };
  if (values.length === 0) throw new InvalidArgumentError('::: stands before one value or more');
  const isNamed = command.some(
    (word) => placeholdersIn(word).length > 0 || word.includes('MESOZOO_VALUE'),
  );
  const isLine = command.length === 1 && /\s/.test(command[0]!);
  const filled = isLine ? [`${command[0]} {}`] : [...command, '{}'];
  return { words: isNamed ? command : filled, array: { values: [...values], ...limit } };
}
