/**
 * Edits the search text for the filter buttons and the selection. The master interprets the terms.
 */
import {
  groupOfState,
  resolveStates,
  type StateGroup,
  stateGroups,
} from '../../../../protocol/tasks/task-groups.ts';
import type { TaskRow } from '../../../../protocol/tasks/task-search.ts';

const STATE_TERM = /^state:/i;
const CALLS_TERM = /^((kind|function|key|label|id|cause|schedule):|(call|key)-[\da-f-]{6,}$|\d+$)/i;

const splitTerms = (text: string) => text.split(/\s+/).filter((term) => term !== '');

/**
 * Returns the state groups that the `state:` terms name, fully or partly. Empty if there is no
 * state filter.
 */
export function getStateGroups(text: string): readonly StateGroup[] {
  const named = splitTerms(text)
    .filter((term) => STATE_TERM.test(term))
    .flatMap((term) => term.replace(STATE_TERM, '').split(','))
    .flatMap(resolveStates)
    .map((state) => groupOfState[state]);
  return stateGroups.filter((group) => named.includes(group));
}

export function toggleGroup(text: string, group: StateGroup): string {
  const before = getStateGroups(text);
  const after = stateGroups.filter((one) => before.includes(one) !== (one === group));
  const others = splitTerms(text).filter((term) => !STATE_TERM.test(term));
  return [...(after.length > 0 ? [`state:${after.join()}`] : []), ...others].join(' ');
}

export function hasTerm(text: string, term: string): boolean {
  return splitTerms(text).includes(term);
}

export function toggleTerm(text: string, term: string): string {
  const others = splitTerms(text).filter((other) => other !== term);
  return (hasTerm(text, term) ? others : [...others, term]).join(' ');
}

/**
 * Drops a trailing key without a value, so that the list does not change while the user types
 * `role:`.
 */
export function dropIncompleteTerm(text: string): string {
  return splitTerms(
    text.replace(
      /(^|\s)(state|role|owner|agent|since|before|name|id|kind|function|key|label|cause|schedule):$/i,
      '',
    ),
  ).join(' ');
}

/**
 * Whether a search is about commands alone. It is unless it asks for calls, or for particular
 * tasks, because there may be millions of calls.
 */
export function impliesCommands(text: string): boolean {
  return !splitTerms(text).some((term) => CALLS_TERM.test(term));
}

/** Switches between the calls and the commands. */
export function toggleCalls(text: string): string {
  const others = splitTerms(text).filter((term) => !/^(kind|function):/i.test(term));
  return (selectsCalls(text) ? others : [...others, 'kind:call']).join(' ');
}

export function selectsCalls(text: string): boolean {
  return splitTerms(text).some((term) => /^(kind:call$|function:)/i.test(term));
}

/** Returns the search for the matches that ended at least `ageMs` ago. It may repeat a few later ones. */
export function toOlderQuery(text: string, ageMs: number): string {
  const others = splitTerms(text).filter((term) => !/^before:/i.test(term));
  return [...others, `before:${Math.max(0, Math.floor(ageMs / 1000))}s`].join(' ');
}

/**
 * Single rows by their ids, or all matches up to a task number, which leaves out the tasks that are
 * submitted after the user has chosen.
 */
export type TaskSelection =
  ReadonlyMap<string, Pick<TaskRow, 'number' | 'arrayId'>> | { readonly upTo: number };

/** Within the master's limits for one search, also with the longest ids. */
const IDS_PER_QUERY = 300;

/** Returns the searches that together match the selection, each task once, the oldest first. */
export function toSelectionQueries(text: string, selection: TaskSelection): readonly string[] {
  if ('upTo' in selection) return [`${text} id:1-${selection.upTo}`.trim()];
  const ids = [...selection]
    .filter(([, { arrayId = '' }]) => !selection.has(arrayId))
    .sort(([, a], [, b]) => a.number - b.number)
    .map(([taskId]) => taskId);
  return Array.from({ length: Math.ceil(ids.length / IDS_PER_QUERY) }, (_, at) =>
    `${text} id:${ids.slice(at * IDS_PER_QUERY, (at + 1) * IDS_PER_QUERY).join()}`.trim(),
  );
}

/** Whether a term names elements of an array, such as `8_17`, `id:8_17` or `sweep_[1-5]`. */
export function namesElements(text: string): boolean {
  return /_(\d+|\[.*\])(,|\s|$)/.test(text);
}
