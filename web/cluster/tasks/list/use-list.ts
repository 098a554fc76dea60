/** The part of a list that is in sight, from the master, which keeps the list's order until a new one is asked for. */
import { useRef } from 'preact/hooks';
import type { SearchReply, SearchRequest } from '../../../../protocol/tasks/task-search.ts';
import type { Sight } from '../../../view/virtual-list.ts';
import { ask } from '../../link/link.ts';
import { type Asked, useLoaded } from '../../link/use-asked.ts';

export type Question = Pick<SearchRequest, 'search' | 'sort' | 'reverse' | 'open'>;
export type Line = SearchReply['lines'][number];

export interface ListPart extends SearchReply {
  /** Of `lines`. */
  readonly offset: number;
  /** Those that the lines are of, while another answer is under way. */
  readonly search: string;
  readonly open: readonly string[];
}

/** Lines are asked for in such steps, so that a little scrolling asks nothing. */
const STEP = 25;
/** Of one answer. */
const LINES_MAX = 500;

/** `mayMove`: whether lines may change their places unasked, at this moment. */
export function useList(
  question: Question,
  sight: Sight,
  mayMove: () => boolean,
): Asked<ListPart> & { renew(): void } {
  const offset = Math.max(0, Math.floor(sight.first / STEP) - 1) * STEP;
  const limit = Math.min(LINES_MAX, (Math.ceil(sight.end / STEP) + 1) * STEP - offset);
  const request = { ...question, offset, limit };
  const latest = useRef(request);
  latest.current = request;
  const { current: held } = useRef<{
    listId?: string | undefined;
    renew: boolean;
    underWay?: Promise<unknown>;
    next?: Promise<ListPart> | undefined;
  }>({ renew: false });

  const fetchPart = async (): Promise<ListPart> => {
    const { listId, renew } = held;
    const { current: wanted } = latest;
    held.renew = false;
    const reply = await ask<SearchReply>('task.search', { ...wanted, listId, renew });
    held.listId = reply.listId;
    held.renew ||= reply.changed !== undefined && (reply.lineCount === 0 || mayMove());
    return held.renew ? fetchPart() : { ...wanted, ...reply };
  };
  // One question at a time: of all that were typed or scrolled past meanwhile only the last is asked.
  const load = () => {
    held.next ??= Promise.allSettled([held.underWay]).then(() => {
      held.next = undefined;
      const part = fetchPart();
      held.underWay = part;
      return part;
    });
    return held.next;
  };
  const asked = useLoaded(JSON.stringify(request), load);
  const renew = () => {
    held.renew = true;
    asked.refresh();
  };
  return { ...asked, renew };
}
