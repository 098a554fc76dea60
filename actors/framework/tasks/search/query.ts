/** Turns a search query or a filter into a predicate over rows. */

import {
  type Columns,
  type HistoryQuery,
  parseQualifiedId,
  qualifyId,
  type SearchHints,
} from '#actors/ports/history-store.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseSeconds } from '#protocol/core/units.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import { type HoldCause, holdCauses } from '#protocol/tasks/hold-causes.ts';
import { resolveStates, stateGroups } from '#protocol/tasks/task-groups.ts';
import { type TaskKind, taskKinds } from '#protocol/tasks/task-search.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import { deriveTaskId } from '../model/identity.ts';
import { compileNamePattern, createMatcher, getKind } from '../store/filter.ts';
import {
  type FindInstance,
  type Predicate,
  parseIdPrefix,
  parseNumbers,
  parsePart,
} from './references.ts';

/** The user that `owner:me` refers to, and the reference time for `since:` (ms since 1970). */
export interface QueryContext {
  readonly me: string;
  readonly nowMs: number;
  readonly findInstance?: FindInstance;
  /** Returns nothing for a task whose labels the user may not see. */
  readonly readLabels?: (row: Columns) => Readonly<Record<string, string>> | undefined;
  readonly findHoldCause?: (row: Columns) => HoldCause | undefined;
  /** Returns the name of the schedule that has submitted the task, without the owner. */
  readonly readSchedule?: (row: Columns) => string | undefined;
}

export interface Query {
  readonly terms: readonly string[];
  /**
   * The states selected by `state:`, if any. Kept separate from the predicate, because matches in
   * other states are counted too.
   */
  readonly states: ReadonlySet<TaskState> | undefined;
  readonly matches: Predicate;
  /** What every match has, so that the history can skip most other records. */
  readonly hints?: SearchHints;
  /** The values of `id:`, if each is an id or a number. */
  readonly ids?: readonly string[] | undefined;
  /** The value of `cause:`. */
  readonly cause?: HoldCause | undefined;
  /** `matches` may read a task's record, so a scan must pause more often. */
  readonly readsRecords?: boolean;
  /** Matches that are counted, but not found. It may read a task's record. */
  readonly isOmitted?: Predicate;
}

const PATTERN_LENGTH_MAX = 128;

/** A term of a query. The predicate alone decides what matches. */
type Condition = Pick<Query, 'matches' | 'hints' | 'ids' | 'cause' | 'readsRecords'>;

const getOnly = (values: readonly string[]) => (values.length === 1 ? values[0] : undefined);

/** For each key, builds a condition that matches any of the values. */
const keys = new Map<string, (values: readonly string[], context: QueryContext) => Condition>([
  [
    'role',
    (values) => {
      const roles = values.map((value) => normalizeRole(value.replace(/\/$/, '')));
      const matches: Predicate = ({ queue }) => roles.some((role) => isInRole(queue, role));
      return { matches, hints: { queuePart: getOnly(roles) } };
    },
  ],
  [
    'owner',
    (values, { me }) => {
      const owners = values.map((value) => (value === 'me' ? me : value));
      return { matches: ({ owner }) => owners.includes(owner), hints: { owners } };
    },
  ],
  [
    'agent',
    (values) => {
      const verdicts = new Map<string, boolean>();
      const isMatch = (id: string) => values.includes(id) || values.includes(getAgentName(id));
      const matches: Predicate = ({ agentId }) => {
        if (!verdicts.has(agentId)) verdicts.set(agentId, isMatch(agentId));
        return verdicts.get(agentId)!;
      };
      return { matches, hints: { agentPart: getOnly(values) } };
    },
  ],
  [
    'since',
    (values, { nowMs }) => {
      const sinceMs = Math.min(...values.map((value) => nowMs - parseAge('since', value)));
      return { matches: ({ endedAtMs }) => endedAtMs >= sinceMs, hints: { sinceMs } };
    },
  ],
  [
    'before',
    (values, { nowMs }) => {
      const beforeMs = Math.max(...values.map((value) => nowMs - parseAge('before', value)));
      return { matches: ({ endedAtMs }) => endedAtMs < beforeMs, hints: { beforeMs } };
    },
  ],
  [
    'name',
    (values) => {
      const patterns = values.map(compilePattern);
      const matches: Predicate = ({ name }) => patterns.some((isNamed) => isNamed(name));
      return { matches, hints: { text: getOnly(values) } };
    },
  ],
  [
    'kind',
    (values) => {
      const unknown = values.find((value) => !taskKinds.includes(value as TaskKind));
      if (unknown !== undefined)
        throw createQueryError(
          `Unknown kind "${unknown}". Valid kinds are ${taskKinds.join(', ')}.`,
        );
      const matches: Predicate = (row) => values.includes(getKind(row));
      return { matches, hints: { kind: getOnly(values) as TaskKind | undefined } };
    },
  ],
  [
    'function',
    (functions) => ({
      matches: (row) => row.function !== undefined && functions.includes(row.function),
      hints: { kind: 'call', functions },
    }),
  ],
  [
    'schedule',
    (names, { readSchedule }) => ({
      matches: (row) => names.includes(readSchedule?.(row) ?? ''),
      readsRecords: true,
    }),
  ],
  [
    'cause',
    (values, { findHoldCause }) => {
      const cause = holdCauses.find((one) => one === getOnly(values));
      if (cause === undefined)
        throw createQueryError(`"cause:" takes one of ${holdCauses.join(', ')}.`);
      // No task that has ended is held, so the history need not be read.
      const hints = { sinceMs: Number.POSITIVE_INFINITY };
      return { matches: (row) => findHoldCause?.(row) === cause, hints, cause };
    },
  ],
  [
    'id',
    (values) => {
      const ids = new Set(values);
      const byNumber = values.flatMap(
        (value) =>
          parseNumbers(value) ?? ((/^\d+_/.test(value) && parsePart(value)?.matches) || []),
      );
      // An old task whose idempotency key has been reused is shown under its qualified id.
      const numbers = new Set(values.map((value) => parseQualifiedId(value)?.number));
      const has = (id: string, number: number) =>
        ids.has(id) || (numbers.has(number) && ids.has(qualifyId({ id, number })));
      const [, first, last] = /^(\d{1,15})-(\d{1,9})$/.exec(getOnly(values) ?? '') ?? [];
      return {
        hints: last ? { numbers: { first: Number(first), last: Number(last) } } : undefined,
        matches: (row) =>
          has(row.id, row.number) ||
          has(row.array, row.number) ||
          byNumber.some((matches) => matches(row)),
        ids: values.some((value) => /^\d+(-\d{1,9}$|_\[)/.test(value)) ? undefined : values,
      };
    },
  ],
]);

/** Throws BAD_REQUEST with the invalid term and the valid alternatives. */
export function parseQuery(text: string, context: QueryContext): Query {
  const terms = text.split(/\s+/).filter((term) => term !== '');
  if (terms.length > limits.searchTerms)
    throw createQueryError(`A search can have at most ${limits.searchTerms} terms.`);
  let states: ReadonlySet<TaskState> | undefined;
  const conditions: Condition[] = [];
  const idempotencyKeys: string[] = [];
  const labels: string[] = [];
  for (const term of terms) {
    const colon = term.indexOf(':');
    // A range of elements may have a step: `sweep_[0-100:10]`.
    if (colon < 0 || parsePart(term) !== undefined) {
      conditions.push(matchText(term, context));
      continue;
    }
    const key = term.slice(0, colon).toLowerCase();
    if (key === 'key' || key === 'label') {
      // Their values are users' text, which may have commas.
      if (colon === term.length - 1) throw createQueryError(`"${key}:" needs a value.`);
      (key === 'key' ? idempotencyKeys : labels).push(term.slice(colon + 1));
      continue;
    }
    const buildCondition = keys.get(key);
    if (buildCondition === undefined && key !== 'state')
      throw createQueryError(
        `Unknown key "${key}:". Valid keys are state, ${[...keys.keys()].join(', ')}, key, label.`,
      );
    const values = parseValues(key, term.slice(colon + 1));
    if (buildCondition !== undefined) conditions.push(buildCondition(values, context));
    else
      states = new Set(values.flatMap(parseStates).filter((state) => states?.has(state) ?? true));
  }
  // A key belongs to an owner, and the task's id follows from both.
  const owners = conditions.find(({ hints }) => hints?.owners)?.hints?.owners ?? [context.me];
  for (const key of idempotencyKeys) conditions.push(matchKey(key, owners));
  for (const label of labels) conditions.push(matchLabel(label, context));
  // Only the records of the tasks that match the other terms are read.
  conditions.sort((a, b) => Number(a.readsRecords ?? false) - Number(b.readsRecords ?? false));
  return {
    terms,
    states,
    readsRecords: conditions.some(({ readsRecords }) => readsRecords),
    cause: conditions.find(({ cause }) => cause)?.cause,
    matches: (row) => conditions.every(({ matches }) => matches(row)),
    // All conditions must hold, so it does not matter which of two gives a hint.
    hints: Object.assign({}, ...conditions.map(({ hints }) => hints)),
    ids: conditions.find(({ ids }) => ids)?.ids,
  };
}

/** A filter that names an array also matches that array, which stands for its uncreated elements. */
export function translateFilter({
  states,
  ...filter
}: Omit<HistoryQuery, 'order' | 'limit'>): Query {
  const matches = createMatcher({ ...filter, order: 'id', limit: 0 });
  return {
    terms: [],
    states: states && new Set(states),
    matches: (row) => matches(row.id === filter.array ? { ...row, array: row.id } : row),
  };
}

function matchKey(key: string, owners: readonly string[]): Condition {
  const ids: readonly string[] = owners.map((owner) => deriveTaskId(key, owner));
  return { ids, matches: ({ id, array }) => ids.includes(array || id) };
}

/** `term` is `NAME=VALUE`, or a name alone for any value. */
function matchLabel(term: string, { readLabels }: QueryContext): Condition {
  const [, name = '', value] = /^([^=]*)(?:=(.*))?$/.exec(term)!;
  const matches: Predicate = (row) => {
    const labels = readLabels?.(row) ?? {};
    return Object.hasOwn(labels, name) && (value === undefined || labels[name] === value);
  };
  return { matches, readsRecords: true };
}

/** An empty value is an error: `owner:$UNSET` in a script must not match every owner. */
function parseValues(key: string, text: string): readonly string[] {
  const values = text.split(',').filter((value) => value !== '');
  const countMax = key === 'id' ? limits.listPage : limits.searchTerms;
  if (values.length === 0) throw createQueryError(`"${key}:" needs a value.`);
  if (values.length > countMax)
    throw createQueryError(`"${key}:" takes at most ${countMax} values.`);
  return values;
}

function parseStates(value: string): readonly TaskState[] {
  const states = resolveStates(value);
  if (states.length > 0) return states;
  const single = taskStates.map((state) => state.slice('TASK_'.length).toLowerCase());
  const known = [...new Set([...stateGroups, ...single])];
  throw createQueryError(`Unknown state "${value}". Valid states are ${known.join(', ')}.`);
}

/** Returns milliseconds. */
function parseAge(key: string, value: string): number {
  // As with `ps --since`, a bare number and `08:00:00` would be read as a year or a time of day.
  const seconds = /[a-z]$/i.test(value) ? parseSeconds(value) : undefined;
  if (seconds === undefined)
    throw createQueryError(`"${key}:" takes 30m, 2h or 7d, not "${value}".`);
  return seconds * 1000;
}

function isInRole(queue: string, role: string): boolean {
  return queue.startsWith(role) && (queue.length === role.length || queue[role.length] === '/');
}

/** Matches a name substring (`*` and `?` are wildcards), or the tasks that a command would select. */
function matchText(term: string, { findInstance }: QueryContext): Condition {
  const text = term.toLowerCase();
  const pieces = text.split('*').filter((piece) => piece !== '');
  const isNamed = text.includes('?')
    ? compilePattern(`*${text}*`)
    : (name: string) => hasInOrder(name, pieces);
  const number = /^\d+$/.test(term) ? Number(term) : undefined;
  const part = parsePart(term, findInstance);
  const reference = part?.matches ?? parseIdPrefix(term);
  const matches: Predicate = (row) =>
    row.number === number ||
    row.id === term ||
    row.array === term ||
    isNamed(row.name.toLowerCase()) ||
    reference?.(row) === true;
  return { matches, hints: { text: part?.base ?? term } };
}

function compilePattern(pattern: string): (name: string) => boolean {
  if (pattern.length > PATTERN_LENGTH_MAX)
    throw createQueryError(`A name or pattern has at most ${PATTERN_LENGTH_MAX} characters.`);
  return compileNamePattern(pattern);
}

function hasInOrder(name: string, pieces: readonly string[]): boolean {
  let from = 0;
  for (const piece of pieces) {
    const at = name.indexOf(piece, from);
    if (at < 0) return false;
    from = at + piece.length;
  }
  return true;
}

function createQueryError(message: string): MesozooError {
  return new MesozooError('BAD_REQUEST', message);
}
