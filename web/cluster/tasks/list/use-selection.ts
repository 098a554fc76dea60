/** The selected tasks of the list, and the searches that match exactly those. */
import { useRef, useState } from 'preact/hooks';
import { limits } from '../../../../protocol/core/limits.ts';
import type { TaskRow } from '../../../../protocol/tasks/task-search.ts';
import { asApiError } from '../../api/api-error.ts';
import { sendRequest } from '../../api/connection.ts';
import { formatNumber } from '../../components/format.ts';
import type { TaskSelection } from './search-text.ts';
import type { ListPage, ListQuery } from './use-list.ts';

/** Each few hundred selected rows cost a search of their own. */
const SELECTED_MAX = 5_000;
const NONE: TaskSelection = new Map();

export interface Selector {
  readonly selection: TaskSelection;
  /** Set while a change is being loaded, or if it has failed. No action may be offered then. */
  readonly notice: string | undefined;
  has(taskId: string | undefined): boolean;
  /** Gives a range of rows the opposite of the state that the row at `to` has. */
  toggleRange(from: number, to: number): void;
  toggleAll(): void;
  clear(): void;
}

export function useSelection(listQuery: ListQuery, page: ListPage | undefined): Selector {
  const { search } = listQuery;
  const [stored, store] = useState<{ search: string; selection: TaskSelection; notice?: string }>();
  // A selection belongs to one search: with other terms it would match different tasks.
  if (stored !== undefined && stored.search !== search) store(undefined);
  const { selection = NONE, notice } = stored?.search === search ? stored : {};
  const lastChange = useRef(0);
  const change = async (next: TaskSelection | Promise<TaskSelection>) => {
    const number = ++lastChange.current;
    const settle = (selection: TaskSelection, notice?: string) =>
      number === lastChange.current && store({ search, selection, ...(notice && { notice }) });
    if (!(next instanceof Promise)) return settle(next);
    settle(selection, 'Selecting …');
    try {
      settle(await next);
    } catch (error) {
      const reason = error instanceof RangeError ? error.message : asApiError(error).message;
      settle(NONE, `Nothing is selected: ${reason}.`);
    }
  };
  const toggleRange = (from: number, to: number) => {
    const clicked = page?.rows[to - page.offset];
    if ('upTo' in selection || clicked === undefined || page!.search !== search) return;
    const apply = (rows: ListPage['rows']) => {
      const next = new Map(selection);
      for (const row of rows.filter((one): one is TaskRow => !('pruned' in one)))
        if (selection.has(clicked.taskId)) next.delete(row.taskId);
        else next.set(row.taskId, row);
      return next;
    };
    const [first, end] = [Math.min(from, to), Math.max(from, to) + 1];
    const { offset, rows } = page!;
    const isLoaded = first >= offset && end <= offset + rows.length;
    void change(
      isLoaded
        ? apply(rows.slice(first - offset, end - offset))
        : readRows({ ...listQuery, open: [...page!.open] }, page!, first, end).then(apply),
    );
  };
  return {
    selection,
    notice,
    has: (taskId) => 'upTo' in selection || selection.has(taskId ?? ''),
    toggleRange,
    toggleAll: () => void change('upTo' in selection ? NONE : selectAll(search)),
    clear: () => void change(NONE),
  };
}

async function selectAll(search: string): Promise<TaskSelection> {
  const [newest] = (await sendRequest('task.search', { search, limit: 1 })).rows;
  return newest && 'number' in newest ? { upTo: newest.number } : NONE;
}

/** Reads rows of the list that the user sees. Throws a RangeError if it cannot have all of them. */
async function readRows(query: ListQuery, { listId }: ListPage, first: number, end: number) {
  if (end - first > SELECTED_MAX)
    throw new RangeError(
      `a range has at most ${formatNumber(SELECTED_MAX)} rows; narrow the search, and select all matches`,
    );
  const rows: ListPage['rows'][number][] = [];
  for (let offset = first; offset < end; offset += limits.listPage) {
    const limit = Math.min(limits.listPage, end - offset);
    const reply = await sendRequest('task.search', { ...query, listId, offset, limit });
    if (reply.listId !== listId)
      throw new RangeError('the list has changed; select the rows again');
    rows.push(...reply.rows);
  }
  return rows;
}
