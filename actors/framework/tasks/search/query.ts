/** Parses a search query into a predicate over blocks of rows. */
import { getAgentName } from '../../../../protocol/agents/agent-ids.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { normalizeRole } from '../../../../protocol/resources/role-names.ts';
import { stateGroups, statesCalled } from '../../../../protocol/tasks/task-groups.ts';
import { type TaskState, taskStates } from '../../../../protocol/tasks/task-states.ts';
import { mayBeId } from '../model/identity.ts';
import type { Block, Kind } from './block.ts';

/** Returns a mask with 1 for each matching row. */
type Test = (block: Block) => Uint8Array;

/** The user that `owner:me` refers to, and the reference time for `since:` (ms since 1970). */
export interface Viewpoint {
  readonly me: string;
  readonly nowMs: number;
}

export interface Search {
  readonly words: readonly string[];
  /**
   * The states selected by `state:`, if any. Kept separate from the predicate, because matches in
   * other states are counted too.
   */
  readonly states: ReadonlySet<TaskState> | undefined;
  readonly marksIn: Test;
}

const UNITS_MS: Readonly<Record<string, number>> = {
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};

/** For each key, builds a predicate that matches any of the values. */
const keys = new Map<string, (values: readonly string[], viewpoint: Viewpoint) => Test>([
  [
    'role',
    (values) => {
      const roles = values.map((value) => normalizeRole(value.replace(/\/$/, '')));
      return ofKind(({ queue }) => roles.some((role) => isInRole(queue, role)));
    },
  ],
  [
    'owner',
    (values, { me }) => {
      const owners = new Set(values.map((value) => (value === 'me' ? me : value)));
      return ofKind(({ owner }) => owners.has(owner));
    },
  ],
  [
    'agent',
    (values) => {
      const verdicts = new Map<string, boolean>();
      const isMeant = (id: string) => values.includes(id) || values.includes(getAgentName(id));
      return ofKind(({ agentId }) => {
        if (!verdicts.has(agentId)) verdicts.set(agentId, isMeant(agentId));
        return verdicts.get(agentId)!;
      });
    },
  ],
  [
    'since',
    (values, { nowMs }) => {
      const sinceMs = Math.min(...values.map((value) => momentOf(value, nowMs)));
      return ({ endedAtMs }) => {
        const marks = new Uint8Array(endedAtMs.length);
        for (let row = 0; row < marks.length; row++) marks[row] = +(endedAtMs[row]! >= sinceMs);
        return marks;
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
export function readSearch(text: string, viewpoint: Viewpoint): Search {
  const words = text.split(/\s+/).filter((word) => word !== '');
  if (words.length > limits.searchTerms)
    throw refusal(`A search can have at most ${limits.searchTerms} terms.`);
  let states: ReadonlySet<TaskState> | undefined;
  const tests: Test[] = [];
  for (const word of words) {
    const colon = word.indexOf(':');
    if (colon < 0) {
      tests.push(textTest(word));
      continue;
    }
    const key = word.slice(0, colon).toLowerCase();
    const testOf = keys.get(key);
    if (testOf === undefined && key !== 'state')
      throw refusal(`Unknown key "${key}:". Valid keys are state, ${[...keys.keys()].join(', ')}.`);
    const values = valuesOf(key, word.slice(colon + 1));
    if (testOf !== undefined) tests.push(testOf(values, viewpoint));
    else states = new Set(values.flatMap(statesOf).filter((state) => states?.has(state) ?? true));
  }
  return { words, states, marksIn: allOf(tests) };
}

/** An empty value is an error: `owner:$UNSET` in a script must not match every owner. */
function valuesOf(key: string, text: string): readonly string[] {
  const values = text.split(',').filter((value) => value !== '');
  const countMax = key === 'id' ? limits.listPage : limits.searchTerms;
  if (values.length === 0) throw refusal(`"${key}:" needs a value.`);
  if (values.length > countMax) throw refusal(`"${key}:" takes at most ${countMax} values.`);
  return values;
}

function statesOf(value: string): readonly TaskState[] {
  const states = statesCalled(value);
  if (states.length > 0) return states;
  const single = taskStates.map((state) => state.slice('TASK_'.length).toLowerCase());
  const known = [...new Set([...stateGroups, ...single])];
  throw refusal(`Unknown state "${value}". Valid states are ${known.join(', ')}.`);
}

function momentOf(value: string, nowMs: number): number {
  const [, count, unit] = /^(\d{1,9}(?:\.\d+)?)([smhdw])$/.exec(value) ?? [];
  if (unit === undefined) throw refusal(`"since:" takes 30m, 2h or 7d, not "${value}".`);
  return nowMs - Number(count) * UNITS_MS[unit]!;
}

function isInRole(queue: string, role: string): boolean {
  return queue.startsWith(role) && (queue.length === role.length || queue[role.length] === '/');
}

/**
 * Matches a name substring (`*` is a wildcard), a task number or a complete id. Partial ids would
 * match unrelated tasks by chance.
 */
function textTest(word: string): Test {
  const pieces = word
    .toLowerCase()
    .split('*')
    .filter((piece) => piece !== '');
  const number = /^\d+$/.test(word) ? Number(word) : undefined;
  const isOfArray = ofKind(({ array }) => array === word);
  return (block) => {
    const [marks, { numbers, names }] = [isOfArray(block), block];
    if (number !== undefined)
      for (let row = 0; row < marks.length; row++) marks[row]! |= +(numbers[row] === number);
    for (const row of names.rowsWith(pieces[0] ?? ''))
      if (pieces.length < 2 || hasInOrder(names.at(row), pieces)) marks[row] = 1;
    if (mayBeId(word))
      for (const row of block.ids.rowsWith(word)) if (block.ids.at(row) === word) marks[row] = 1;
    return marks;
  };
}

function ofKind(holds: (kind: Kind) => boolean): Test {
  return ({ kinds, kindOf }) => {
    const verdicts = Uint8Array.from(kinds, (kind) => +holds(kind));
    const marks = new Uint8Array(kindOf.length);
    for (let row = 0; row < marks.length; row++) marks[row] = verdicts[kindOf[row]!]!;
    return marks;
  };
}

function allOf(tests: readonly Test[]): Test {
  return (block) => {
    const marks = new Uint8Array(block.rows.length).fill(1);
    for (const test of tests) {
      const more = test(block);
      for (let row = 0; row < marks.length; row++) marks[row]! &= more[row]!;
    }
    return marks;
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

function refusal(message: string): MesozooError {
  return new MesozooError('BAD_REQUEST', message);
}
