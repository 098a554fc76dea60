/**
 * Edits the search text for the filter buttons and the selection. The master interprets the terms.
 */
import {
  groupOfState,
  resolveStates,
  type StateGroup,
  stateGroups,
} from '../../../../protocol/tasks/task-groups.ts';

const STATE_TERM = /^state:/i;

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
  return splitTerms(text.replace(/(^|\s)(state|role|owner|agent|since|before|id):$/i, '')).join(
    ' ',
  );
}

/** Returns the search for the matches that ended at least `ageMs` ago. It may repeat a few later ones. */
export function toOlderQuery(text: string, ageMs: number): string {
  const others = splitTerms(text).filter((term) => !/^before:/i.test(term));
  return [...others, `before:${Math.max(0, Math.floor(ageMs / 1000))}s`].join(' ');
}

/** All matches, or a set of task ids. */
export type TaskSelection = 'all' | ReadonlySet<string>;

/**
 * Returns the query that matches the selection. It is never empty, because bulk commands reject an
 * empty search.
 */
export function toSelectionQuery(text: string, selection: TaskSelection): string {
  return selection === 'all' ? text || '*' : `${text} id:${[...selection].join()}`.trim();
}
