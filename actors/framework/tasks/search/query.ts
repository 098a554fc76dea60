/** Turns a search query or a filter into a predicate over blocks of rows. */

import type { Columns, HistoryQuery } from '#actors/ports/history-store.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import { resolveStates, stateGroups } from '#protocol/tasks/task-groups.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';
import { mayBeId } from '../model/identity.ts';
import { createMatcher } from '../store/filter.ts';
import type { Block, Kind } from './block.ts';

/** Returns a mask with 1 for each matching row. */
type Predicate = (block: Block) => Uint8Array;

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
  readonly evaluate: Predicate;
  /** Matches that are counted, but not found. Unlike `evaluate`, it may read a task's record. */
  readonly isOmitted?: (row: Columns) => boolean;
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
      return matchKind(({ queue }) => roles.some((role) => isInRole(queue, role)));
    },
  ],
  [
    'owner',
    (values, { me }) => {
      const owners = new Set(values.map((value) => (value === 'me' ? me : value)));
      return matchKind(({ owner }) => owners.has(owner));
    },
  ],
  [
    'agent',
    (values) => {
      const verdicts = new Map<string, boolean>();
      const isMatch = (id: string) => values.includes(id) || values.includes(getAgentName(id));
      return matchKind(({ agentId }) => {
        if (!verdicts.has(agentId)) verdicts.set(agentId, isMatch(agentId));
        return verdicts.get(agentId)!;
      });
    },
  ],
  [
    'since',
    (values, { nowMs }) => {
      const sinceMs = Math.min(...values.map((value) => parseSince(value, nowMs)));
      return ({ endedAtMs }) => {
        const mask = new Uint8Array(endedAtMs.length);
        for (let row = 0; row < mask.length; row++) mask[row] = +(endedAtMs[row]! >= sinceMs);
        return mask;
      };
    },
  ],
  [
    'id',
    (values) => {
      const ids = new Set(values);
      return ({ rows }) =>
        Uint8Array.from(rows, ({ id, array }) => +(ids.has(id) || ids.has(array)));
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
  return { terms, states, evaluate: matchAll(predicates) };
}

/** A filter that names an array also matches that array, which stands for its uncreated elements. */
export function translateFilter({
  states,
  ...filter
}: Omit<HistoryQuery, 'order' | 'limit'>): Query {
  const matches = createMatcher({ ...filter, order: 'id', limit: 0 });
  const isMatch = (row: Columns) =>
    matches(row.id === filter.array ? { ...row, array: row.id } : row);
  return {
    terms: [],
    states: states && new Set(states),
    evaluate: ({ rows }) => Uint8Array.from(rows, (row) => +isMatch(row)),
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
  const isOfArray = matchKind(({ array }) => array === term);
  return (block) => {
    const [mask, { numbers, names }] = [isOfArray(block), block];
    if (number !== undefined)
      for (let row = 0; row < mask.length; row++) mask[row]! |= +(numbers[row] === number);
    for (const row of names.rowsWith(pieces[0] ?? ''))
      if (pieces.length < 2 || hasInOrder(names.at(row), pieces)) mask[row] = 1;
    if (mayBeId(term))
      for (const row of block.ids.rowsWith(term)) if (block.ids.at(row) === term) mask[row] = 1;
    return mask;
  };
}

function matchKind(matches: (kind: Kind) => boolean): Predicate {
  return ({ kinds, kindIndices }) => {
    const verdicts = Uint8Array.from(kinds, (kind) => +matches(kind));
    const mask = new Uint8Array(kindIndices.length);
    for (let row = 0; row < mask.length; row++) mask[row] = verdicts[kindIndices[row]!]!;
    return mask;
  };
}

function matchAll(predicates: readonly Predicate[]): Predicate {
  return (block) => {
    const mask = new Uint8Array(block.rows.length).fill(1);
    for (const predicate of predicates) {
      const more = predicate(block);
      for (let row = 0; row < mask.length; row++) mask[row]! &= more[row]!;
    }
    return mask;
  };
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
