/** Turns a search query or a filter into a predicate over rows. */

import type { Columns, HistoryQuery } from '#actors/ports/history-store.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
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
  /** Matches that are counted, but not found. Unlike `matches`, it may read a task's record. */
  readonly isOmitted?: Predicate;
}

const UNITS_MS: Readonly<Record<string, number>> = {
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};

/** For each key, builds a predicate that matches any of the values. */
const keys = new Map<string, (values: readonly string[], context: QueryContext) => Predicate>([
  [
    'role',
    (values) => {
      const roles = values.map((value) => normalizeRole(value.replace(/\/$/, '')));
      return ({ queue }) => roles.some((role) => isInRole(queue, role));
    },
  ],
  [
    'owner',
    (values, { me }) => {
      const owners = new Set(values.map((value) => (value === 'me' ? me : value)));
      return ({ owner }) => owners.has(owner);
    },
  ],
  [
    'agent',
    (values) => {
      const verdicts = new Map<string, boolean>();
      const isMatch = (id: string) => values.includes(id) || values.includes(getAgentName(id));
      return ({ agentId }) => {
        if (!verdicts.has(agentId)) verdicts.set(agentId, isMatch(agentId));
        return verdicts.get(agentId)!;
      };
    },
  ],
  [
    'since',
    (values, { nowMs }) => {
      const sinceMs = Math.min(...values.map((value) => parseSince(value, nowMs)));
      return ({ endedAtMs }) => endedAtMs >= sinceMs;
    },
  ],
  [
    'id',
    (values) => {
      const ids = new Set(values);
      return ({ id, array }) => ids.has(id) || ids.has(array);
    },
  ],
]);

/** Throws BAD_REQUEST with the invalid term and the valid alternatives. */
export function parseQuery(text: string, context: QueryContext): Query {
  const terms = text.split(/\s+/).filter((term) => term !== '');
  if (terms.length > limits.searchTerms)
    throw createQueryError(`A search can have at most ${limits.searchTerms} terms.`);
  let states: ReadonlySet<TaskState> | undefined;
  const predicates: Predicate[] = [];
  for (const term of terms) {
    const colon = term.indexOf(':');
    if (colon < 0) {
      predicates.push(matchText(term));
      continue;
    }
    const key = term.slice(0, colon).toLowerCase();
    const buildPredicate = keys.get(key);
    if (buildPredicate === undefined && key !== 'state')
      throw createQueryError(
        `Unknown key "${key}:". Valid keys are state, ${[...keys.keys()].join(', ')}.`,
      );
    const values = parseValues(key, term.slice(colon + 1));
    if (buildPredicate !== undefined) predicates.push(buildPredicate(values, context));
    else
      states = new Set(values.flatMap(parseStates).filter((state) => states?.has(state) ?? true));
  }
  return { terms, states, matches: (row) => predicates.every((matches) => matches(row)) };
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

function parseSince(value: string, nowMs: number): number {
  const [, count, unit] = /^(\d{1,9}(?:\.\d+)?)([smhdw])$/.exec(value) ?? [];
  if (unit === undefined) throw createQueryError(`"since:" takes 30m, 2h or 7d, not "${value}".`);
  return nowMs - Number(count) * UNITS_MS[unit]!;
}

function isInRole(queue: string, role: string): boolean {
  return queue.startsWith(role) && (queue.length === role.length || queue[role.length] === '/');
}

/**
 * Matches a name substring (`*` is a wildcard), a task number or a complete id. Partial ids would
 * match unrelated tasks by chance.
 */
function matchText(term: string): Predicate {
  const pieces = term
    .toLowerCase()
    .split('*')
    .filter((piece) => piece !== '');
  const number = /^\d+$/.test(term) ? Number(term) : undefined;
  return (row) =>
    row.number === number ||
    row.id === term ||
    row.array === term ||
    hasInOrder(row.name.toLowerCase(), pieces);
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
