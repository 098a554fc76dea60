/** Filters tasks by their index columns. Used for both in-memory and archived tasks. */

import { type Columns, comparisons, type HistoryQuery } from '#actors/ports/history-store.ts';
import { compileMatcher } from '#protocol/resources/constraints.ts';
import type { TaskKind } from '#protocol/tasks/task-search.ts';
import { getFunctionName } from '../model/calls.ts';
import type { Task } from '../model/task.ts';

export function toColumns({
  id,
  owner,
  order,
  element,
  request,
  chart,
  attempt,
  endedAtMs,
}: Task): Columns {
  return {
    id,
    number: order,
    position: element?.position ?? 0,
    array: element?.array.id ?? '',
    name: request.name,
    queue: request.queue,
    owner,
    state: chart.state,
    agentId: attempt?.agentId ?? '',
    endedAtMs: chart.isFinal ? endedAtMs! : Number.POSITIVE_INFINITY,
    function: getFunctionName(request),
  };
}

export function getKind(task: Pick<Columns, 'function'>): TaskKind {
  return task.function === undefined ? 'command' : 'call';
}

/** Whether the query excludes all tasks of this kind. */
export function excludesKind(
  query: Pick<HistoryQuery, 'kind' | 'function' | 'array'>,
  kind: TaskKind,
): boolean {
  if ((query.kind ?? kind) !== kind) return true;
  return kind === 'command' ? query.function !== undefined : Boolean(query.array);
}

export function createMatcher(query: HistoryQuery): (task: Columns) => boolean {
  const {
    states,
    name,
    queue,
    owner,
    agentId,
    array = '',
    idPrefix,
    sinceMs,
    after,
    until,
  } = query;
  const isNamed = name === undefined ? undefined : compileNamePattern(name);
  const numbers = query.numbers && new Set(query.numbers);
  const compare = comparisons[query.order];
  return (task) =>
    task.array === array &&
    (query.kind === undefined || getKind(task) === query.kind) &&
    (query.function === undefined || task.function === query.function) &&
    (states === undefined || states.includes(task.state)) &&
    (numbers === undefined || numbers.has(task.number)) &&
    (queue === undefined || task.queue === queue) &&
    (owner === undefined || task.owner === owner) &&
    (query.owners === undefined || query.owners.includes(task.owner)) &&
    (agentId === undefined || task.agentId === agentId) &&
    (idPrefix === undefined || task.id.startsWith(idPrefix)) &&
    (sinceMs === undefined || task.endedAtMs >= sinceMs) &&
    (after === undefined || compare(task, after) > 0) &&
    (until === undefined || compare(task, until) <= 0) &&
    (isNamed === undefined || isNamed(task.name));
}

/** Compiles a glob pattern: `*` matches any characters, `?` exactly one. */
export function compileNamePattern(pattern: string): (name: string) => boolean {
  if (!/[*?]/.test(pattern)) return (name) => name === pattern;
  const escaped = pattern.replace(/[\\^$.|+()[\]{}]/g, '\\$&');
  return compileMatcher(escaped.replaceAll('*', '.*').replaceAll('?', '.'));
}
