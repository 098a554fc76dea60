/** How the states of tasks and the progress of arrays are shown. */
import type { VNode } from 'preact';
import type { ArrayView } from '../../../protocol/tasks/task-api.ts';
import { groupOfState, type StateGroup } from '../../../protocol/tasks/task-groups.ts';
import type { TaskLine } from '../../../protocol/tasks/task-search.ts';
import type { TaskState } from '../../../protocol/tasks/task-states.ts';
import { type Content, html } from '../../view/html.ts';
import { Mark, type MarkKind } from '../parts/mark.ts';
import { count, duration } from '../parts/words.ts';

export const markOfGroup: Readonly<Record<StateGroup, MarkKind>> = {
  failed: 'fail',
  running: 'run',
  waiting: 'wait',
  killed: 'ended',
  finished: 'done',
};

export const verbOf: Readonly<Record<TaskState, string>> = {
  TASK_BLOCKED: 'waits',
  TASK_QUEUED: 'waits',
  TASK_STAGING: 'starts',
  TASK_STARTING: 'starts',
  TASK_RUNNING: 'runs',
  TASK_KILLING: 'is being killed',
  TASK_UNREACHABLE: 'is not heard of',
  TASK_FINISHED: 'finished',
  TASK_FAILED: 'failed',
  TASK_KILLED: 'was killed',
  TASK_ERROR: 'could not start',
  TASK_LOST: 'was lost',
};

/** Its verb stands beside it. */
export function StateMark({ state }: { state: TaskState }): VNode {
  const kind = state === 'TASK_UNREACHABLE' ? 'warn' : markOfGroup[groupOfState[state]];
  return html`<${Mark} kind=${kind} />`;
}

export function Verb({ state }: { state: TaskState }): VNode {
  return html`<span class=${groupOfState[state] === 'failed' ? 'failed' : ''}>${verbOf[state]}</span>`;
}

/** `runs on agent-1`, `waits: it is held`, `212 did not finish, 196 run`. */
export function Doing({ line }: { line: TaskLine }): VNode {
  const { state, what, array, startedAtMs, endedAtMs } = line;
  if (array !== undefined)
    return html`<${ProgressBar} array=${array} /><span title=${what || undefined}>
      <${ProgressWords} array=${array} />${what && html`<span class="reason">: ${what}</span>`}
    </span>`;
  const took = startedAtMs && endedAtMs ? ` in ${duration(endedAtMs - startedAtMs)}` : '';
  const isPlace = groupOfState[state] === 'running' && state !== 'TASK_UNREACHABLE';
  const rest =
    what === '' ? (state === 'TASK_FINISHED' ? took : '') : `${isPlace ? '' : ':'} ${what}`;
  return html`<span title=${what || undefined}><${Verb} state=${state} /><span class="reason">${rest}</span></span>`;
}

export function ProgressBar({ array }: { array: ArrayView }): VNode {
  const parts = (['finished', 'unfinished', 'running', 'waiting'] as const)
    .filter((name) => array[name] > 0)
    .map((name) => html`<i class=${`is-${name}`} style=${{ flexGrow: array[name] }}></i>`);
  return html`<span class="progress" aria-hidden="true">${parts}</span>`;
}

/** What waits comes last, so that its reason can follow. */
export function ProgressWords({ array }: { array: ArrayView }): Content {
  const { unfinished, running, finished, waiting } = array;
  const parts = [
    unfinished > 0 && html`<span class="failed">${count(unfinished)} did not finish</span>`,
    running > 0 && `${count(running)} ${running === 1 ? 'runs' : 'run'}`,
    finished > 0 && `${count(finished)} finished`,
    waiting > 0 && `${count(waiting)} ${waiting === 1 ? 'waits' : 'wait'}`,
  ];
  return parts.filter(Boolean).flatMap((part, index) => (index === 0 ? [part] : [', ', part]));
}

/** `sweep_7` of an element. */
export function titleOf({
  name,
  taskId,
  arrayId,
}: Pick<TaskLine, 'name' | 'taskId' | 'arrayId'>): string {
  return arrayId === undefined ? name : name + taskId.slice(arrayId.length);
}
