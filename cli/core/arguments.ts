/** Reads the values of options, and says what was meant where one is wrong. */
import { InvalidArgumentError } from 'commander';
import {
  mebibytesIn,
  SIZE_EXPECTED,
  secondsIn,
  TIME_EXPECTED,
} from '../../protocol/core/typed-values.ts';
import { type TaskState, taskStates } from '../../protocol/tasks/task-states.ts';
import { didYouMean } from '../format/nearest.ts';

export function numberValue(text: string): number {
  const value = Number(text);
  if (text.trim() === '' || !Number.isFinite(value) || value < 0)
    throw new InvalidArgumentError('Expected a number that is not negative, for example 0.5.');
  return value;
}

export function wholeNumber(text: string): number {
  if (!/^-?\d{1,10}$/.test(text)) throw new InvalidArgumentError('Expected a whole number.');
  return Number(text);
}

export function countValue(text: string): number {
  const count = wholeNumber(text);
  if (count < 1) throw new InvalidArgumentError('Expected 1 or more.');
  return count;
}

export function sizeMebibytes(text: string): number {
  return expected(mebibytesIn(text), SIZE_EXPECTED);
}

export function seconds(text: string): number {
  return expected(secondsIn(text), TIME_EXPECTED);
}

/** Throws InvalidArgumentError with these words where there is no value. */
export function expected<Value>(value: Value | undefined, words: string): Value {
  if (value === undefined) throw new InvalidArgumentError(words);
  return value;
}

/** Collects `K=V`; `K` alone takes the value from the environment. */
export function environment(
  env: Readonly<Record<string, string | undefined>>,
): (text: string, before?: Record<string, string>) => Record<string, string> {
  return (text, before = {}) => {
    const equals = text.indexOf('=');
    const name = equals < 0 ? text : text.slice(0, equals);
    if (name === '')
      throw new InvalidArgumentError('Expected NAME=VALUE, for example GREETING=hello.');
    const value = equals < 0 ? env[name] : text.slice(equals + 1);
    if (value === undefined)
      throw new InvalidArgumentError(`${name} has no value here: write ${name}=VALUE.`);
    return { ...before, [name]: value };
  };
}

/** Collects values: given several times, or with commas between them. */
export function list(text: string, before: readonly string[] = []): string[] {
  const values = text.split(',').map((each) => each.trim());
  return [...before, ...values.filter((each) => each !== '')];
}

/** `running`, `TASK_RUNNING`; several with commas between them. */
export function states(text: string, before: readonly TaskState[] = []): TaskState[] {
  return [...before, ...list(text).map(stateOf)];
}

function stateOf(text: string): TaskState {
  const upper = text.toUpperCase();
  const name = upper.startsWith('TASK_') ? upper : `TASK_${upper}`;
  const found = taskStates.find((state) => state === name);
  if (found !== undefined) return found;
  const short = taskStates.map((state) => state.slice('TASK_'.length).toLowerCase());
  const meant = didYouMean(text.replace(/^task_/i, ''), short);
  throw new InvalidArgumentError(
    `There is no state "${text}".${meant} The states are ${short.join(', ')}.`,
  );
}
