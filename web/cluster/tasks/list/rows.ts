/** The head and the lines of the list of tasks. */
import type { VNode } from 'preact';
import type { SearchSort } from '../../../../protocol/tasks/task-search.ts';
import { classes, html } from '../../../view/html.ts';
import { memo } from '../../../view/memo.ts';
import { hrefOf, setQuery } from '../../frame/address.ts';
import { Clock, Since } from '../../parts/time.ts';
import { count, resources } from '../../parts/words.ts';
import { Doing, StateMark, titleOf } from '../states.ts';
import type { Line, Question } from './use-list.ts';

/** Class, title, what it sorts by, and whether that begins with the greatest. */
const columns: readonly (readonly [string, string, SearchSort?, boolean?])[] = [
  ['name', 'Task', 'name'],
  ['what', 'What it does', 'state'],
  ['role', 'Role', 'role'],
  ['owner', 'Owner', 'owner'],
  ['asks', 'Asks for'],
  ['ended', 'Ended', 'ended', true],
  ['age', 'Age', 'age'],
];

export const sorts = columns.flatMap(([, , sort]) => sort ?? []);

export interface HeadProps {
  readonly question: Question;
  readonly isAllChosen: boolean;
  readonly chooseAll: () => void;
}

export function Head({ question, isAllChosen, chooseAll }: HeadProps): VNode {
  const cells = columns.map(([name, title, sort, isDescending = false]) => {
    if (sort === undefined) return html`<span role="columnheader" class=${name}>${title}</span>`;
    const isSorted = sort === question.sort;
    const way = isDescending === question.reverse ? 'ascending' : 'descending';
    const sortBy = () =>
      setQuery({
        sort: sort === 'age' ? undefined : sort,
        reverse: isSorted && !question.reverse ? 'yes' : undefined,
      });
    return html`<span role="columnheader" class=${name} aria-sort=${isSorted ? way : undefined}>
      <button type="button" onClick=${sortBy}>${title}</button>
    </span>`;
  });
  return html`<div class="task-row is-head" role="row" aria-rowindex="1">
    <span role="columnheader" class="choice"><label>
      <input type="checkbox" checked=${isAllChosen} onChange=${chooseAll} />
      <span class="unseen">Choose all that are found</span>
    </label></span>
    ${cells}
  </div>`;
}

export interface RowDeeds {
  choose(index: number, isRange: boolean): void;
  fold(index: number, isOpen: boolean): void;
}

export interface RowProps {
  readonly index: number;
  /** Undefined while it is being fetched. */
  readonly line: Line | undefined;
  readonly isHere: boolean;
  readonly isOpen: boolean;
  readonly isChosen: boolean;
  /** With all, or with its array: it cannot be left out alone. */
  readonly isImplied: boolean;
  /** The same object each time, so that a line is drawn again only when it has changed. */
  readonly deeds: { readonly current: RowDeeds };
}

export const rowIdOf = (index: number) => `task-row-${index}`;

export const Row = memo((props: RowProps): VNode => {
  const { index, line, isHere, isOpen, isChosen, isImplied, deeds } = props;
  const common = {
    role: 'row',
    id: rowIdOf(index),
    'aria-rowindex': index + 2,
    class: classes({ 'task-row': true, here: isHere, chosen: isChosen }),
  };
  if (line === undefined || 'forgotten' in line)
    return html`<div ...${common}><span role="gridcell" class="name small">
      ${line === undefined ? '…' : `${line.taskId} is no longer kept`}
    </span></div>`;
  const { taskId, state, array, arrayId, endedAtMs } = line;
  const title = titleOf(line);
  const opens = array !== undefined && array.found > 0;
  return html`<div ...${common} aria-level=${arrayId ? 2 : 1} aria-selected=${isChosen}
    aria-expanded=${opens ? isOpen : undefined}>
    <span role="gridcell" class="choice"><label>
      <input type="checkbox" tabindex="-1" aria-label=${`Choose ${title}`} checked=${isChosen}
        disabled=${isImplied} onClick=${({ shiftKey }: MouseEvent) => deeds.current.choose(index, shiftKey)} />
    </label></span>
    <span role="gridcell" class="name">
      ${
        opens
          ? html`<button type="button" class="fold" tabindex="-1" onClick=${() => deeds.current.fold(index, !isOpen)}
            aria-label=${`${isOpen ? 'Close' : 'Open'} ${title}`}></button>`
          : html`<${StateMark} state=${state} />`
      }
      <a tabindex="-1" href=${hrefOf('task', taskId)} title=${taskId}>${title}</a>
      ${array && html`<small>× ${count(array.elements)}</small>`}
    </span>
    <span role="gridcell" class="what"><${Doing} line=${line} /></span>
    <span role="gridcell" class="role">${line.role}</span>
    <span role="gridcell" class="owner">${line.owner}</span>
    <span role="gridcell" class="asks">${resources({ cpus: 1, ...line.resources })}</span>
    <span role="gridcell" class="ended">${endedAtMs && html`<${Clock} atMs=${endedAtMs} />`}</span>
    <span role="gridcell" class="age"><${Since} atMs=${line.submittedAtMs} /></span>
  </div>`;
});
