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
import { resolveStates, stateGroups } from '#protocol/tasks/task-groups.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import { createMatcher } from '../store/filter.ts';

type Predicate = (row: Columns) => boolean;

/** The user that `owner:me` refers to, and the reference time for `since:` (ms since 1970). */
export interface QueryContext {
  readonly me: string;
  readonly nowMs: number;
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
  /** The values of `id:`. */
  readonly ids?: readonly string[] | undefined;
  /** Matches that are counted, but not found. Unlike `matches`, it may read a task's record. */
  readonly isOmitted?: Predicate;
}

/** A term of a query. The predicate alone decides what matches. */
type Condition = Pick<Query, 'matches' | 'hints' | 'ids'>;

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
    'id',
    (values) => {
      const ids = new Set(values);
      // An old task whose idempotency key has been reused is shown under its qualified id.
      const numbers = new Set(values.map((value) => parseQualifiedId(value)?.number));
      const has = (id: string, number: number) =>
        ids.has(id) || (numbers.has(number) && ids.has(qualifyId({ id, number })));
      return {
        matches: ({ id, array, number }) => has(id, number) || has(array, number),
        ids: values,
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
  for (const term of terms) {
    const colon = term.indexOf(':');
    if (colon < 0) {
      conditions.push(matchText(term));
      continue;
    }
    const key = term.slice(0, colon).toLowerCase();
    const buildCondition = keys.get(key);
    if (buildCondition === undefined && key !== 'state')
      throw createQueryError(
        `Unknown key "${key}:". Valid keys are state, ${[...keys.keys()].join(', ')}.`,
      );
    const values = parseValues(key, term.slice(colon + 1));
    if (buildCondition !== undefined) conditions.push(buildCondition(values, context));
    else
      states = new Set(values.flatMap(parseStates).filter((state) => states?.has(state) ?? true));
  }
  return {
    terms,
    states,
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

/**
 * Matches a name substring (`*` is a wildcard), a task number or a complete id. Partial ids would
 * match unrelated tasks by chance.
 */
function matchText(term: string): Condition {
  const pieces = term
    .toLowerCase()
    .split('*')
    .filter((piece) => piece !== '');
  const number = /^\d+$/.test(term) ? Number(term) : undefined;
  const matches: Predicate = (row) =>
    row.number === number ||
    row.id === term ||
    row.array === term ||
    hasInOrder(row.name.toLowerCase(), pieces);
  return { matches, hints: { text: term } };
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
