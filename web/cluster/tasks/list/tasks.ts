/**
 * The Tasks view. The master filters, sorts and counts; only the visible rows are fetched and
 * rendered.
 */
import type { VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { TaskRow } from '../../../../protocol/tasks/task-search.ts';
import { html } from '../../../ui/html.ts';
import { useVisibleRange } from '../../../ui/virtual-list.ts';
import { onlyCommands } from '../../api/calls.ts';
import { onUserChange } from '../../api/permissions.ts';
import { useKeys } from '../../navigation/keys.ts';
import { buildHref, navigate, route, setQuery } from '../../navigation/route.ts';
import { ApplicationHeader } from '../application.ts';
import { BulkActions } from './bulk-actions.ts';
import { getRowId, HeaderRow, Row, type RowHandlers, sorts } from './rows.ts';
import { EmptyList, SearchBar } from './search-bar.ts';
import { dropIncompleteTerm, hasTerm, impliesCommands, toSelectionQueries } from './search-text.ts';
import { type ListQuery, useList } from './use-list.ts';
import { useSelection } from './use-selection.ts';

/** These three must match styles/tasks.css. */
const HEAD_PX = 32;
const ROW_PX = { wide: 32, narrow: 56 };
const narrow = matchMedia('(max-width: 720px)');
/** The limit of the master's search endpoint. */
const OPEN_MAX = 50;

/** The list position when the user opened a task, so that Back restores it. */
let savedPosition = { list: '', scrollTop: 0, cursor: 0, rowCount: 0 };
onUserChange(() => {
  savedPosition = { ...savedPosition, list: '' };
});

export function Tasks(): VNode {
  const { q: text = '', sort, reverse, open = '' } = route.value.query;
  const terms = dropIncompleteTerm(text);
  const listQuery: ListQuery = {
    search: impliesCommands(terms) ? onlyCommands(terms) : terms,
    sort: sorts.find((one) => one === sort) ?? 'age',
    reverse: reverse !== undefined,
    open: open
      .split(',')
      .filter((id) => /^[\w-]+$/.test(id))
      .slice(-OPEN_MAX),
  };
  const list = JSON.stringify([listQuery.search, listQuery.sort, listQuery.reverse]);
  const [start] = useState(savedPosition.list === list ? savedPosition : undefined);
  const grid = useRef<HTMLDivElement>(null);
  const rowPx = useRowHeight();
  const [requestedCursor, setCursor] = useState(start?.cursor ?? 0);

  const visible = useVisibleRange(grid, rowPx, Number.POSITIVE_INFINITY);
  // Rows must not move while the user points at them, has selected some, or has scrolled down. The
  // list then keeps its order until the user asks for the new tasks.
  const mayReorder = (): boolean =>
    !hasSelection &&
    grid.current?.scrollTop === 0 &&
    !grid.current.matches(':hover, :focus-within');
  const { value: page, error, renew } = useList(listQuery, visible, mayReorder);
  const selector = useSelection(listQuery, page);
  const { selection, notice, has: isSelected, toggleAll: selectAll, clear } = selector;
  const searches = toSelectionQueries('upTo' in selection ? listQuery.search : terms, selection);
  const hasSelection = searches.length > 0 || notice !== undefined;
  const rowCount = page?.rowCount ?? start?.rowCount ?? 0;
  const cursor = Math.max(0, Math.min(requestedCursor, rowCount - 1));
  const rowAt = (index: number) => page?.rows[index - page.offset];
  // Returns undefined for a row that is not loaded yet, and for a task that was pruned from the
  // history after the master had listed it.
  const taskAt = (index: number) => {
    const row = rowAt(index);
    return row === undefined || 'pruned' in row ? undefined : row;
  };

  useLayoutEffect(() => {
    const isBack = savedPosition.list === list && start === savedPosition;
    grid.current!.scrollTop = isBack ? savedPosition.scrollTop : 0;
    if (!isBack) setCursor(0);
  }, [list]);
  // Runs after every render, which includes scrolling.
  useLayoutEffect(() => {
    savedPosition = { list, cursor, rowCount, scrollTop: grid.current!.scrollTop };
  });

  const moveTo = (index: number) => {
    const element = grid.current!;
    const to = Math.max(0, Math.min(rowCount - 1, index));
    const lowest = HEAD_PX + (to + 1) * rowPx - element.clientHeight;
    element.scrollTop = Math.min(to * rowPx, Math.max(lowest, element.scrollTop));
    element.focus();
    setCursor(to);
  };
  const select = (index: number, isRange = false) => {
    selector.toggle(index, isRange);
    setCursor(index);
  };
  const setOpen = (row: TaskRow | undefined, isOpen: boolean) => {
    const id = row?.array === undefined ? row?.arrayId : row.taskId;
    if (id === undefined) return;
    const others = listQuery.open.filter((other) => other !== id);
    setQuery({ open: (isOpen ? [...others, id] : others).join() }, { replace: true });
  };
  const close = () => {
    const row = taskAt(cursor);
    const array = page?.rows.findIndex(({ taskId }) => taskId === row?.arrayId) ?? -1;
    if (array >= 0) moveTo(page!.offset + array);
    setOpen(row, false);
  };
  const step = (by: number) => () =>
    moveTo(grid.current === document.activeElement ? cursor + by : cursor);
  const countVisibleRows = () => Math.floor((grid.current!.clientHeight - HEAD_PX) / rowPx);
  const openTask = () => taskAt(cursor) && navigate(buildHref('task', taskAt(cursor)!.taskId));
  useKeys({
    j: ['Next row', step(1)],
    k: ['Previous row', step(-1)],
    x: ['Select this row', () => select(cursor)],
    a: ['Select all matches', selectAll],
    Escape: ['Clear the selection', clear],
    Enter: ['Open this task', openTask],
    ArrowRight: ['Expand an array', () => setOpen(taskAt(cursor), true)],
    ArrowLeft: ['Collapse an array', close],
    n: ['Show new tasks', renew],
  });
  const gridKeys: Readonly<Record<string, () => void>> = {
    ArrowDown: step(1),
    ArrowUp: step(-1),
    PageDown: () => moveTo(cursor + countVisibleRows()),
    PageUp: () => moveTo(cursor - countVisibleRows()),
    Home: () => moveTo(0),
    End: () => moveTo(rowCount - 1),
    ' ': () => select(cursor),
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.target !== grid.current || !(event.key in gridKeys)) return;
    event.preventDefault();
    gridKeys[event.key]!();
  };

  const rowHandlers = useRef<RowHandlers>(undefined);
  rowHandlers.current = {
    select,
    fold: (index, isOpen) => setOpen(taskAt(index), isOpen),
  };
  const first = Math.min(visible.first, rowCount);
  const end = page === undefined ? first : Math.min(visible.end, rowCount);
  const rows = Array.from({ length: end - first }, (_, at) => {
    const index = first + at;
    const row = taskAt(index);
    const isOpen = page!.open.includes(row?.taskId ?? '');
    const isImplied = isSelected(row?.arrayId);
    return html`<${Row} key=${index} index=${index} row=${rowAt(index)} hasCursor=${index === cursor}
      isOpen=${isOpen} isImplied=${isImplied} isSelected=${isImplied || isSelected(row?.taskId)} handlers=${rowHandlers} />`;
  });
  const named = page?.rows.find((row): row is TaskRow => 'name' in row && hasTerm(text, row.name));
  const isEmpty = page === undefined || rowCount === 0;
  return html`<div class="tasks">
    <${SearchBar} text=${text} page=${page} error=${error} renew=${renew} enterList=${() => moveTo(cursor)} />
    ${named && html`<${ApplicationHeader} key=${named.name} taskId=${named.taskId} />`}
    ${page?.warnings?.map((warning) => html`<p class="warning">${warning}</p>`)}
    <section class="panel" aria-label="Matching tasks">
      <div ref=${grid} class="task-grid" role="treegrid" tabindex="0" aria-label="Tasks" aria-multiselectable="true"
        aria-rowcount=${rowCount + 1} aria-busy=${page?.search !== listQuery.search} onKeyDown=${onKeyDown}
        aria-activedescendant=${cursor >= first && cursor < end ? getRowId(cursor) : undefined}>
        <${HeaderRow} listQuery=${listQuery} isAllSelected=${'upTo' in selection} selectAll=${selectAll} />
        <div role="rowgroup" style=${{ height: `${rowCount * rowPx}px`, paddingTop: `${first * rowPx}px` }}>
          ${rows}
        </div>
      </div>
      ${isEmpty && html`<${EmptyList} text=${text} page=${page} error=${error} />`}
      ${
        notice === undefined
          ? hasSelection && html`<${BulkActions} searches=${searches} clear=${clear} />`
          : html`<p class="bulk-actions" role="status">${notice}</p>`
      }
    </section>
  </div>`;
}

function useRowHeight(): number {
  const [isNarrow, setNarrow] = useState(narrow.matches);
  useEffect(() => {
    const read = () => setNarrow(narrow.matches);
    narrow.addEventListener('change', read);
    return () => narrow.removeEventListener('change', read);
  }, []);
  return isNarrow ? ROW_PX.narrow : ROW_PX.wide;
}
