/** Matches the words by which commands name tasks (cli/tasks/lookup.ts), as terms of a search. */

import type { Columns } from '#actors/ports/history-store.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';

export type Predicate = (row: Columns) => boolean;

/** Returns the index of a service's instance, if the task is one and has not been archived. */
export type FindInstance = (taskId: string) => string | undefined;

/** With fewer digits of an id's random part, a name would match unrelated tasks by chance. */
const ID_PREFIX = /^(.+-)?[0-9a-f]{6,}$/;

/**
 * Matches `8_17`, `sweep_17`, `sweep_[1-5]` or `web[0]`, or returns undefined for any other word.
 * `base` is the part that names the array or service.
 */
export function parsePart(
  word: string,
  findInstance?: FindInstance,
): { readonly base: string; readonly matches: Predicate } | undefined {
  const [, array, index, range] = /^([^:]+)_(?:(\d+)|\[(.*)\])$/.exec(word) ?? [];
  const indices = array && parseIndices(index ?? range!);
  if (indices) {
    const number = Number(/^\d+$/.exec(array)?.[0]);
    const matches: Predicate = (row) =>
      row.array !== '' &&
      (row.number === number || row.array === array || row.name === array) &&
      indices.positionOf(Number(row.id.slice(row.array.length + 1))) !== undefined;
    return { base: array, matches };
  }
  const [, service, instance] = /^([^:]+)\[(\d+)\]$/.exec(word) ?? [];
  if (service === undefined) return undefined;
  const matches: Predicate = ({ name, id }) => name === service && findInstance?.(id) === instance;
  return { base: service, matches };
}

export function isIdPrefix(word: string): boolean {
  return ID_PREFIX.test(word) && !/^\d{1,6}$/.test(word);
}

/** Matches the ids that begin with the word, with or without `key-`. */
export function parseIdPrefix(word: string): Predicate | undefined {
  if (!isIdPrefix(word)) return undefined;
  const prefixes = [word, `key-${word}`];
  return ({ id, array }) => prefixes.some((prefix) => (array || id).startsWith(prefix));
}

/** Matches a task number, or a range such as `1-500`, which is too short to be an id. */
export function parseNumbers(word: string): Predicate | undefined {
  const [, first, last = first] = /^(\d{1,15})(?:-(\d{1,9}))?$/.exec(word) ?? [];
  const [from, to] = [Number(first), Number(last)];
  return first === undefined ? undefined : ({ number }) => number >= from && number <= to;
}
