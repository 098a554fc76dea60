/**
 * Fetches the visible page of the task list. The master keeps the order stable until the list is
 * renewed.
 */
import { useRef } from 'preact/hooks';
import { limits } from '../../../../protocol/core/limits.ts';
import type { SearchReply, SearchRequest } from '../../../../protocol/tasks/task-search.ts';
import type { VisibleRange } from '../../../ui/virtual-list.ts';
import { sendRequest } from '../../api/connection.ts';
import { type RequestState, usePolling } from '../../api/use-request.ts';
import { namesElements } from './search-text.ts';

export type ListQuery = Pick<SearchRequest, 'search' | 'sort' | 'reverse' | 'open'>;
export type ListRow = SearchReply['rows'][number];

export interface ListPage extends SearchReply {
  /** The index of the first of `rows`. */
  readonly offset: number;
  /** The query that produced `rows`, which may differ from the pending one. */
  readonly search: string;
  readonly open: readonly string[];
}

/** Rows are fetched in multiples of this, so that small scrolls need no request. */
const STEP = 25;
/** Maximum number of rows per reply. */
const ROWS_MAX = 500;

/**
 * `mayReorder` returns whether the list may be renewed automatically now, which can reorder its rows.
 */
export function useList(
  listQuery: ListQuery,
  visible: VisibleRange,
  mayReorder: () => boolean,
): RequestState<ListPage> & { renew(): void } {
  const offset = Math.max(0, Math.floor(visible.first / STEP) - 1) * STEP;
  const limit = Math.min(ROWS_MAX, (Math.ceil(visible.end / STEP) + 1) * STEP - offset);
  const request = { ...listQuery, offset, limit };
  const latest = useRef(request);
  latest.current = request;
  const { current: state } = useRef<{
    listId?: string | undefined;
    renew: boolean;
    named?: { search: string; arrays: readonly string[] };
    inFlight?: Promise<unknown>;
    next?: Promise<ListPage> | undefined;
  }>({ renew: false });

  const fetchPage = async (): Promise<ListPage> => {
    const { listId, renew } = state;
    const current = { ...latest.current };
    state.renew = false;
    if (state.named?.search !== current.search)
      state.named = { search: current.search, arrays: await findNamedArrays(current.search) };
    current.open = [...new Set([...state.named.arrays, ...current.open])].slice(-limits.openArrays);
    const reply = await sendRequest('task.search', { ...current, listId, renew });
    state.listId = reply.listId;
    state.renew ||= reply.changed !== undefined && (reply.rowCount === 0 || mayReorder());
    return state.renew ? fetchPage() : { ...current, ...reply };
  };
  // One request at a time: of the queries that were typed or scrolled past meanwhile, only the last
  // is sent.
  const load = () => {
    state.next ??= Promise.allSettled([state.inFlight]).then(() => {
      state.next = undefined;
      const page = fetchPage();
      state.inFlight = page;
      return page;
    });
    return state.next;
  };
  const result = usePolling(JSON.stringify(request), load);
  const renew = () => {
    state.renew = true;
    result.refresh();
  };
  return { ...result, renew };
}

/** Returns the arrays to expand, so that the elements that the search names get rows. */
export async function findNamedArrays(search: string): Promise<string[]> {
  if (!namesElements(search)) return [];
  const { rows } = await sendRequest('task.search', { search, limit: limits.openArrays });
  return rows.filter((row) => 'array' in row).map(({ taskId }) => taskId);
}
