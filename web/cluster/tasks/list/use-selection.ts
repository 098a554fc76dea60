/** The selected tasks of the list, and the searches that match exactly those. */
import { useRef, useState } from 'preact/hooks';
import type { TaskRow } from '../../../../protocol/tasks/task-search.ts';
import { asApiError } from '../../api/api-error.ts';
import { sendRequest } from '../../api/connection.ts';
import { formatNumber } from '../../components/format.ts';
import { findRange, RANGE_ROWS_MAX } from './row-range.ts';
import type { TaskSelection } from './search-text.ts';
import type { ListPage, ListQuery } from './use-list.ts';

const NONE: TaskSelection = new Map();

export interface Selector {
  readonly selection: TaskSelection;
  /** Set while a change is being loaded, or if it has failed. No action may be offered then. */
  readonly notice: string | undefined;
  has(taskId: string | undefined): boolean;
  /** With `isRange`, the rows from the task that was toggled last get the same state as this one. */
  toggle(index: number, isRange: boolean): void;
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
  const lastToggled = useRef<{ search: string; taskId: string }>(undefined);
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
  const toggle = (index: number, isRange: boolean) => {
    const clicked = page?.rows[index - page.offset];
    if ('upTo' in selection || clicked === undefined || page!.search !== search) return;
    const apply = (rows: ListPage['rows']) => {
      const next = new Map(selection);
      for (const row of rows.filter((one): one is TaskRow => !('pruned' in one)))
        if (selection.has(clicked.taskId)) next.delete(row.taskId);
        else next.set(row.taskId, row);
      return next;
    };
    const from = isRange && lastToggled.current?.search === search && lastToggled.current.taskId;
    lastToggled.current = { search, taskId: clicked.taskId };
    void change(from ? readRange(listQuery, page!, from, index).then(apply) : apply([clicked]));
  };
  const replace = (next: TaskSelection | Promise<TaskSelection>) => {
    lastToggled.current = undefined;
    void change(next);
  };
  return {
    selection,
    notice,
    has: (taskId) => 'upTo' in selection || selection.has(taskId ?? ''),
    toggle,
    toggleAll: () => replace('upTo' in selection ? NONE : selectAll(search)),
    clear: () => replace(NONE),
  };
}

async function selectAll(search: string): Promise<TaskSelection> {
  const [newest] = (await sendRequest('task.search', { search, limit: 1 })).rows;
  return newest && 'number' in newest ? { upTo: newest.number } : NONE;
}

/** Reads rows of the list that the user sees. Throws a RangeError if it cannot have all of them. */
async function readRange(query: ListQuery, page: ListPage, fromId: string, to: number) {
  const { listId, open } = page;
  const rows = await findRange(page, fromId, to, async (offset, limit) => {
    const request = { ...query, open: [...open], listId, offset, limit };
    const reply = await sendRequest('task.search', request);
    if (reply.listId !== listId)
      throw new RangeError('the list has changed; select the rows again');
    return reply.rows;
  });
  if (rows !== undefined) return rows;
  throw new RangeError(
    `the row that you clicked before is hidden, or more than ${formatNumber(RANGE_ROWS_MAX)} rows away; narrow the search, and select all matches`,
  );
}
