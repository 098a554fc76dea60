/** The text of a search, as switches and choices change it. What its words mean, the master says. */
import {
  groupOfState,
  type StateGroup,
  stateGroups,
  statesCalled,
} from '../../../../protocol/tasks/task-groups.ts';

const STATE_WORD = /^state:/i;

const wordsOf = (text: string) => text.split(/\s+/).filter((word) => word !== '');

/** Those that `state:` names, wholly or in part; none where it is not there, and all are shown. */
export function groupsIn(text: string): readonly StateGroup[] {
  const named = wordsOf(text)
    .filter((word) => STATE_WORD.test(word))
    .flatMap((word) => word.replace(STATE_WORD, '').split(','))
    .flatMap(statesCalled)
    .map((state) => groupOfState[state]);
  return stateGroups.filter((group) => named.includes(group));
}

export function withGroupSwitched(text: string, group: StateGroup): string {
  const before = groupsIn(text);
  const after = stateGroups.filter((one) => before.includes(one) !== (one === group));
  const others = wordsOf(text).filter((word) => !STATE_WORD.test(word));
  return [...(after.length > 0 ? [`state:${after.join()}`] : []), ...others].join(' ');
}

export function hasWord(text: string, word: string): boolean {
  return wordsOf(text).includes(word);
}

export function withWordSwitched(text: string, word: string): string {
  const others = wordsOf(text).filter((other) => other !== word);
  return (hasWord(text, word) ? others : [...others, word]).join(' ');
}

/** While `role:` is being typed, the list stays what it was. */
export function finishedWords(text: string): string {
  return wordsOf(text.replace(/(^|\s)(state|role|owner|agent|since|id):$/i, '')).join(' ');
}

/** All that is found, or these lines of it. */
export type Choice = 'all' | ReadonlySet<string>;

/** Never empty: a command with an empty search is refused. */
export function wordsFor(text: string, choice: Choice): string {
  return choice === 'all' ? text || '*' : `${text} id:${[...choice].join()}`.trim();
}
