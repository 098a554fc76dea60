/** The header and the rows of the task list. */
import type { VNode } from 'preact';
import type { SearchSort } from '../../../../protocol/tasks/task-search.ts';
import { classes, html } from '../../../ui/html.ts';
import { memo } from '../../../ui/memo.ts';
import { formatNumber, formatResources } from '../../components/format.ts';
import { Clock, Since } from '../../components/time.ts';
import { buildHref, setQuery } from '../../navigation/route.ts';
import { formatTaskName, StateIcon, TaskNumber, TaskStatus } from '../states.ts';
import type { ListQuery, ListRow } from './use-list.ts';

/** CSS class, title, sort key, and whether the default order is descending. */
const columns: readonly (readonly [string, string, SearchSort?, boolean?])[] = [
  ['name', 'Task', 'name'],
  ['status', 'Status', 'state'],
  ['role', 'Role', 'role'],
  ['owner', 'Owner', 'owner'],
  ['resources', 'Resources'],
  ['ended', 'Ended', 'ended', true],
  ['age', 'Age', 'age'],
];

export const sorts = columns.flatMap(([, , sort]) => sort ?? []);

export interface HeaderRowProps {
  readonly listQuery: ListQuery;
  readonly isAllSelected: boolean;
  readonly selectAll: () => void;
}

export function HeaderRow({ listQuery, isAllSelected, selectAll }: HeaderRowProps): VNode {
  const cells = columns.map(([name, title, sort, isDescending = false]) => {
    if (sort === undefined) return html`<span role="columnheader" class=${name}>${title}</span>`;
    const isSorted = sort === listQuery.sort;
    const direction = isDescending === listQuery.reverse ? 'ascending' : 'descending';
    const sortBy = () =>
      setQuery({
        sort: sort === 'age' ? undefined : sort,
        reverse: isSorted && !listQuery.reverse ? 'yes' : undefined,
      });
    return html`<span role="columnheader" class=${name} aria-sort=${isSorted ? direction : undefined}>
      <button type="button" onClick=${sortBy}>${title}</button>
    </span>`;
  });
  return html`<div class="task-row is-head" role="row" aria-rowindex="1">
    <span role="columnheader" class="selection"><label>
      <input type="checkbox" checked=${isAllSelected} onChange=${selectAll} />
      <span class="visually-hidden">Select all matches</span>
    </label></span>
    ${cells}
  </div>`;
}

export interface RowHandlers {
  select(index: number, isRange: boolean): void;
  fold(index: number, isOpen: boolean): void;
}

export interface RowProps {
  readonly index: number;
  /** Undefined while the row is loading. */
  readonly row: ListRow | undefined;
  readonly hasCursor: boolean;
  readonly isOpen: boolean;
  readonly isSelected: boolean;
  /** Selected through "select all" or through its array, so it cannot be deselected on its own. */
  readonly isImplied: boolean;
  /** A stable ref, so that a row is rendered again only when its data changes. */
  readonly handlers: { readonly current: RowHandlers };
}

export const getRowId = (index: number) => `task-row-${index}`;

export const Row = memo((props: RowProps): VNode => {
  const { index, row, hasCursor, isOpen, isSelected, isImplied, handlers } = props;
  const common = {
    role: 'row',
    id: getRowId(index),
    'aria-rowindex': index + 2,
    class: classes({ 'task-row': true, cursor: hasCursor, selected: isSelected }),
  };
  if (row === undefined || 'pruned' in row)
    return html`<div ...${common}><span role="gridcell" class="name small">
      ${row === undefined ? '…' : `${row.taskId} has been pruned from the history`}
    </span></div>`;
  const { taskId, state, array, arrayId, endedAtMs } = row;
  const title = formatTaskName(row);
  const opens = array !== undefined && array.found > 0;
  return html`<div ...${common} aria-level=${arrayId ? 2 : 1} aria-selected=${isSelected}
    aria-expanded=${opens ? isOpen : undefined}>
    <span role="gridcell" class="selection"><label>
      <input type="checkbox" tabindex="-1" aria-label=${`Select ${title}`} checked=${isSelected}
        disabled=${isImplied} onClick=${({ shiftKey }: MouseEvent) => handlers.current.select(index, shiftKey)} />
    </label></span>
    <span role="gridcell" class="name">
      ${
        opens
          ? html`<button type="button" class="fold" tabindex="-1" onClick=${() => handlers.current.fold(index, !isOpen)}
            aria-label=${`${isOpen ? 'Collapse' : 'Expand'} ${title}`}></button>`
          : html`<${StateIcon} state=${state} />`
      }
      <a tabindex="-1" href=${buildHref('task', taskId)} title=${taskId}><${TaskNumber} task=${row} />${title}</a>
      ${array && html`<small>× ${formatNumber(array.elements)}</small>`}
    </span>
    <span role="gridcell" class="status"><${TaskStatus} row=${row} /></span>
    <span role="gridcell" class="role">${row.role}</span>
    <span role="gridcell" class="owner">${row.owner}</span>
    <span role="gridcell" class="resources">${row.function ? `call of ${row.function}` : formatResources({ cpus: 1, ...row.resources })}</span>
    <span role="gridcell" class="ended">${endedAtMs && html`<${Clock} atMs=${endedAtMs} />`}</span>
    <span role="gridcell" class="age"><${Since} atMs=${row.submittedAtMs} /></span>
  </div>`;
});
