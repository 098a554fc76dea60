/** Parsers for option values. Each throws InvalidArgumentError with an example of a valid value. */

import { InvalidArgumentError } from 'commander';
import { didYouMean } from '#protocol/core/suggest.ts';
import {
  parseMebibytes,
  parseSeconds,
  SIZE_EXPECTED,
  TIME_EXPECTED,
} from '#protocol/core/units.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import { formatState } from '../format/labels.ts';

export function parseNumber(text: string): number {
  const value = Number(text);
  if (text.trim() === '' || !Number.isFinite(value) || value < 0)
    throw new InvalidArgumentError('Expected a non-negative number, for example 0.5.');
  return value;
}

export function parseInteger(text: string): number {
  if (!/^-?\d{1,10}$/.test(text)) throw new InvalidArgumentError('Expected a whole number.');
  return Number(text);
}

export function parseCount(text: string): number {
  const count = parseInteger(text);
  if (count < 1) throw new InvalidArgumentError('Expected 1 or more.');
  return count;
}

export function parseSizeOption(text: string): number {
  return requireValue(parseMebibytes(text), SIZE_EXPECTED);
}

export function parseSecondsOption(text: string): number {
  return requireValue(parseSeconds(text), TIME_EXPECTED);
}

/** Returns the value, or throws InvalidArgumentError with the given message if it is undefined. */
export function requireValue<Value>(value: Value | undefined, message: string): Value {
  if (value === undefined) throw new InvalidArgumentError(message);
  return value;
}

/**
 * Returns a parser that collects `NAME=VALUE` options. A bare `NAME` takes its value from the
 * environment.
 */
export function createEnvParser(
  env: Readonly<Record<string, string | undefined>>,
): (text: string, previous?: Record<string, string>) => Record<string, string> {
  return (text, previous = {}) => {
    const equals = text.indexOf('=');
    const name = equals < 0 ? text : text.slice(0, equals);
    if (name === '')
      throw new InvalidArgumentError('Expected NAME=VALUE, for example GREETING=hello.');
    const value = equals < 0 ? env[name] : text.slice(equals + 1);
    // A name such as `constructor` finds an inherited property.
    if (typeof value !== 'string')
      throw new InvalidArgumentError(
        `${name} is not set in your environment: write ${name}=VALUE.`,
      );
    return { ...previous, [name]: value };
  };
}

/** Collects the values of a repeated or comma-separated option. */
export function collectList(text: string, previous: readonly string[] = []): string[] {
  const values = text.split(',').map((each) => each.trim());
  return [...previous, ...values.filter((each) => each !== '')];
}

/** Collects comma-separated task states, written as `running` or `TASK_RUNNING`. */
export function collectStates(text: string, previous: readonly TaskState[] = []): TaskState[] {
  return [...previous, ...collectList(text).map(parseState)];
}

function parseState(text: string): TaskState {
  const upper = text.toUpperCase();
  const name = upper.startsWith('TASK_') ? upper : `TASK_${upper}`;
  const found = taskStates.find((state) => state === name);
  if (found !== undefined) return found;
  const short = taskStates.map((state) => formatState(state));
  const suggestion = didYouMean(text.replace(/^task_/i, ''), short);
  throw new InvalidArgumentError(
    `There is no state "${text}".${suggestion} The states are ${short.join(', ')}.`,
  );
}
