/** Tasks found by words (public): `mz.task.search`, and `search` of `mz.task.many`. Why so: decision 52. */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import type { ArrayView } from './task-api.ts';
import type { StateGroup } from './task-groups.ts';
import { type TaskRequest, taskId } from './task-request.ts';
import type { TaskState } from './task-states.ts';

export const searchWords = z
  .string()
  .max(limits.searchCharacters)
  .describe(
    'Words that all must hold: `state:failed,waiting` `role:team` (and below) `owner:me` `agent:NAME` (or its id) `since:2h` `id:ID`, where a comma means "or"; any other word is a part of the name, a number or an id',
  );

export const searchSorts = ['age', 'name', 'state', 'role', 'owner', 'ended'] as const;
export type SearchSort = (typeof searchSorts)[number];

export const searchRequest = z.strictObject({
  search: searchWords.default(''),
  sort: z
    .enum(searchSorts)
    .default('age')
    .describe('The newest, A, what has failed, or what has ended last comes first'),
  reverse: z.boolean().default(false).describe('The other way round'),
  open: z
    .array(taskId)
    .max(limits.openArrays)
    .default([])
    .describe('Arrays whose elements get lines of their own, below the array'),
  listId: z
    .string()
    .max(64)
    .optional()
    .describe('Of the answer before: the lines keep their places, whatever has become of them'),
  renew: z.boolean().default(false).describe('That list is given up for a new one'),
  byRole: z.boolean().default(false).describe('With `limit` 0: also how many wait in each role'),
  offset: z.int().min(0).default(0).describe('The first line that is told, from 0'),
  limit: z.int().min(0).max(limits.listPage).default(100).describe('With 0 tasks are only counted'),
});
export type SearchRequest = z.output<typeof searchRequest>;

/** What everybody may know of a task, as it is now. */
export interface TaskLine {
  readonly taskId: string;
  readonly number: number;
  readonly name: string;
  readonly owner: string;
  readonly role: string;
  readonly state: TaskState;
  /** For people: why it waits, where it runs, or how it has ended; of an array why its next element waits. May be empty. */
  readonly what: string;
  readonly resources: TaskRequest['resources'];
  readonly submittedAtMs: number;
  readonly startedAtMs?: number | undefined;
  readonly endedAtMs?: number | undefined;
  /** Of an array; `found` of its elements have lines when it is open. */
  readonly array?: ArrayView & { readonly found: number };
  /** Of an element: its array. */
  readonly arrayId?: string | undefined;
}

/** Of a task that the history has forgotten since the list was made. */
export interface ForgottenLine {
  readonly taskId: string;
  readonly forgotten: true;
}

export interface SearchReply {
  /** Tasks for which all words but `state:` hold. Of an array its elements count, also those whose turn has not come. */
  readonly counts: Readonly<Record<StateGroup, number>>;
  /** Tasks for which all words hold. */
  readonly found: number;
  /** Another than was given, where that list is no longer kept or is of other words. Not with `limit` 0. */
  readonly listId?: string;
  /** Of the whole list. */
  readonly lineCount: number;
  /** From `offset` on. */
  readonly lines: readonly (TaskLine | ForgottenLine)[];
  /** Where a new list would differ: so many of its lines are of tasks that were submitted since. */
  readonly changed?: { readonly newLines: number };
  /** Where nothing is found: the word without which most would be. */
  readonly without?: { readonly word: string; readonly found: number };
  /** Of `counts.waiting`, each role with those below it; the most first. */
  readonly waitingByRole?:
    | readonly { readonly role: string; readonly waiting: number }[]
    | undefined;
  /** Why ended tasks may be missing. */
  readonly warnings?: readonly string[];
}
