/**
 * Public schemas that select tasks: `mz.task.search` (docs/design/actors.md#task-search),
 * `mz.task.list`, and the search and filter of bulk actions.
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import type { StateGroup } from './task-groups.ts';
import { submitRequest, type TaskRequest, taskId } from './task-request.ts';
import { type TaskState, taskStates } from './task-states.ts';
import type { ArrayView, ViewField } from './task-views.ts';

export const searchQuery = z
  .string()
  .max(limits.searchCharacters)
  .describe(
    'Terms that must all match: `state:failed,waiting` `role:team` (includes subroles) `owner:me` `agent:NAME` (or its id) `since:2h` `before:30d` `name:NAME` `kind:command` (or `call`) `function:NAME` `schedule:NAME` `id:ID` (or `13`, `8_17`, `1-500`), where a comma means "or"; `cause:restore` (or `repeat`; why the cluster holds the task) `key:KEY` (an idempotency key of the caller, or of the `owner:`) `label:NAME=VALUE` (or `label:NAME`; only of tasks that the caller may control). Any other term matches part of the name, a task number, an id or its beginning, elements that have been created (`8_17`, `sweep_[1-5]`) or an instance (`web[0]`)',
  );

export const searchSorts = ['age', 'name', 'state', 'role', 'owner', 'ended'] as const;
export type SearchSort = (typeof searchSorts)[number];

export const searchRequest = z.strictObject({
  search: searchQuery.default(''),
  sort: z
    .enum(searchSorts)
    .default('age')
    .describe('The sort key: newest, alphabetical, failed or most recently ended first'),
  reverse: z.boolean().default(false).describe('Reverses the order'),
  open: z
    .array(taskId)
    .max(limits.openArrays)
    .prefault([])
    .describe('Arrays to expand: their elements get their own rows below the array'),
  listId: z
    .string()
    .max(64)
    .optional()
    .describe(
      'The `listId` of an earlier reply: rows keep their positions even if their tasks have changed',
    ),
  renew: z.boolean().default(false).describe('Replaces that list with a fresh result'),
  byRole: z
    .boolean()
    .default(false)
    .describe('With `limit` 0: also counts the waiting tasks per role'),
  withoutServices: z
    .boolean()
    .default(false)
    .describe('Omits the tasks of services from the rows and from `found`, but not from `counts`'),
  offset: z.int().min(0).default(0).describe('The first row to return, from 0'),
  limit: z
    .int()
    .min(0)
    .max(limits.listPage)
    .default(100)
    .describe('The maximum number of rows; 0 returns only the counts'),
});
export type SearchRequest = z.output<typeof searchRequest>;

/** The public summary of a task's current state. */
export interface TaskRow {
  readonly taskId: string;
  readonly number: number;
  readonly name: string;
  readonly owner: string;
  readonly role: string;
  /** Set for a call. */
  readonly function?: string | undefined;
  readonly state: TaskState;
  /**
   * Why the task waits, where it runs, or how it ended; for an array, why its next element waits.
   * May be empty.
   */
  readonly statusText: string;
  readonly resources: TaskRequest['resources'];
  readonly submittedAtMs: number;
  /** See `ExplainReply.expectedStartMs`. */
  readonly expectedStartMs?: number | undefined;
  readonly startedAtMs?: number | undefined;
  readonly endedAtMs?: number | undefined;
  /** Set for an array. `found` is the number of elements that get rows when it is expanded. */
  readonly array?: ArrayView & { readonly found: number };
  /** Set for an element: the id of its array. */
  readonly arrayId?: string | undefined;
}

/** The row of a task that was pruned from the history after the list was created. */
export interface PrunedRow {
  readonly taskId: string;
  readonly pruned: true;
}

export interface SearchReply {
  /**
   * Matches by state group, ignoring `state:`. An array counts as its elements, including those not
   * yet created.
   */
  readonly counts: Readonly<Record<StateGroup, number>>;
  /** The number of tasks that match all terms. */
  readonly found: number;
  /**
   * Differs from the requested id if that list has expired or belongs to another query. Absent with
   * `limit` 0.
   */
  readonly listId?: string;
  /** The number of rows in the whole list. */
  readonly rowCount: number;
  /** The rows starting at `offset`. */
  readonly rows: readonly (TaskRow | PrunedRow)[];
  /**
   * Set if a fresh search would give a different list; counts its rows for tasks that were
   * submitted since.
   */
  readonly changed?: { readonly newRows: number };
  /** Set if nothing matches: the term whose removal gives the most matches. */
  readonly without?: { readonly word: string; readonly found: number };
  /** `counts.waiting` by role, including subroles, in descending order. */
  readonly waitingByRole?:
    | readonly { readonly role: string; readonly waiting: number }[]
    | undefined;
  /**
   * Set if too many compacted records match. Those that ended before this time (ms since 1970) are
   * neither listed nor counted; `before:` reaches them.
   */
  readonly omittedBeforeMs?: number | undefined;
  /** The same for archived calls, except that some of those before it may be included. */
  readonly callsOmittedBeforeMs?: number | undefined;
  /** Reasons why ended tasks may be missing. */
  readonly warnings?: readonly string[];
}

export const viewFields: Readonly<Record<ViewField, true>> = {
  taskId: true,
  number: true,
  owner: true,
  name: true,
  state: true,
  redacted: true,
  held: true,
  heldBy: true,
  holdCause: true,
  killRequested: true,
  payload: true,
  notification: true,
  submittedAtMs: true,
  expectedStartMs: true,
  endedAtMs: true,
  reason: true,
  message: true,
  exitCode: true,
  signal: true,
  killedAfterSeconds: true,
  memoryKill: true,
  attempt: true,
  earlierAttempts: true,
  attempts: true,
  history: true,
  array: true,
  traceparent: true,
  tracestate: true,
  wait: true,
};

/** Splits `request.labels.a.b` into `request`, `labels` and the label's name, `a.b`. */
export function splitField(field: string): string[] {
  const [first, second, ...rest] = field.split('.');
  if (second === undefined) return [first!];
  return rest.length === 0 ? [first!, second] : [first!, second, rest.join('.')];
}

const FIELDS_MAX = 200;

const namePattern = z.string().min(1).max(128);

export const taskKinds = ['command', 'call'] as const;
export type TaskKind = (typeof taskKinds)[number];

export const taskFilter = {
  kind: z
    .enum(taskKinds)
    .optional()
    .describe('Only calls of functions, or only the other tasks, however many calls there are'),
  function: namePattern
    .optional()
    .describe('Only calls of a function with this name, of any owner'),
  states: z
    .array(z.enum(taskStates))
    .optional()
    .describe('Only tasks in these states; default: all'),
  name: namePattern.optional().describe('Only tasks with this name; may contain `*` and `?`'),
  queue: z.string().optional().describe('Only tasks in this role'),
  agentId: z.string().optional().describe('Only tasks whose last attempt is on this agent'),
  owner: z.string().optional().describe('Only tasks of this owner'),
  numbers: z
    .array(z.int().min(1))
    .max(limits.numbersPerList)
    .optional()
    .describe('Only tasks with these numbers'),
  idPrefix: taskId.optional().describe('Only tasks whose id starts with this prefix'),
  sinceMs: z
    .number()
    .optional()
    .describe('Only tasks that had not ended before this time (ms since 1970)'),
  array: taskId
    .optional()
    .describe('Selects the elements of this array; elements are omitted otherwise'),
};

export const listRequest = z.strictObject({
  ...taskFilter,
  idempotencyKey: submitRequest.shape.idempotencyKey.describe(
    'Only the task that `owner`, or else the caller, has last submitted with this key',
  ),
  labels: submitRequest.shape.labels.describe(
    'Only tasks with all these labels, except as the last task of a page that has `more`. It reads every task that the other fields select',
  ),
  owners: z
    .array(z.string())
    .max(limits.listPage)
    .optional()
    .describe('Only tasks of these owners'),
  untilMs: z
    .number()
    .optional()
    .describe(
      'Omits tasks that were submitted after this time (ms since 1970), except as the last task of a page that has `more`',
    ),
  order: z.enum(['id', 'oldest', 'newest']).default('id').describe('By id, or by submission'),
  after: taskId.optional().describe('The last id of the previous page'),
  fromNumber: z
    .int()
    .min(1)
    .optional()
    .describe(
      'With the order `newest` or `oldest`: starts at this task number, or the next one in that order',
    ),
  limit: z
    .int()
    .min(1)
    .max(limits.listPage)
    .default(100)
    .describe('Maximum number of tasks per page'),
  fields: z
    .array(
      z
        .string()
        .max(512)
        .refine(
          isField,
          'expected a field of a task, such as state, request.queue or request.labels.NAME',
        ),
    )
    .max(FIELDS_MAX)
    .optional()
    .describe(
      'Returns only `taskId` and these fields, such as `state`, `request.queue` or `request.labels.NAME`. `wait` adds `waitingFor`, `quotaSetting`, `tooLarge` and `dependencies` of `task.explain`, and `hasOthersAhead` for a task that waits for resources',
    ),
});

function isField(field: string): boolean {
  const [first, second, label] = splitField(field);
  if (second === undefined) return Object.hasOwn(viewFields, first!);
  if (first !== 'request') return false;
  return label === undefined ? Object.hasOwn(submitRequest.shape, second) : second === 'labels';
}
