/** Renders task names, task states and array progress. */

import type { VNode } from 'preact';
import { formatDuration } from '../../../protocol/core/format.ts';
import { groupOfState, type StateGroup } from '../../../protocol/tasks/task-groups.ts';
import type { TaskRow } from '../../../protocol/tasks/task-search.ts';
import type { TaskState } from '../../../protocol/tasks/task-states.ts';
import type { ArrayView } from '../../../protocol/tasks/task-views.ts';
import { formatExpectedStart } from '../../../protocol/tasks/text/format-explanation.ts';
import { formatStateName, formatTaskNumber } from '../../../protocol/tasks/text/task-label.ts';
import { type Content, html } from '../../ui/html.ts';
import { formatNumber } from '../components/format.ts';
import { StatusIcon, type StatusKind } from '../components/status-icon.ts';

export const iconsByGroup: Readonly<Record<StateGroup, StatusKind>> = {
  failed: 'fail',
  running: 'run',
  waiting: 'wait',
  killed: 'ended',
  finished: 'done',
};

/** The caller shows the state's label next to it. */
export function StateIcon({ state }: { state: TaskState }): VNode {
  const kind = state === 'TASK_UNREACHABLE' ? 'warn' : iconsByGroup[groupOfState[state]];
  return html`<${StatusIcon} kind=${kind} />`;
}

export function StateLabel({ state }: { state: TaskState }): VNode {
  return html`<span class=${groupOfState[state] === 'failed' ? 'failed' : ''}>${formatStateName(state)}</span>`;
}

/** An array keeps the state "running" from its first launch, also while it is held and runs nothing. */
export function isHeldArray({ array }: { readonly array?: ArrayView | undefined }): boolean {
  return array?.held === true && array.running === 0;
}

/** For example `running on agent-1`, `queued: it is held` or `212 unsuccessful, 196 running`. */
export function TaskStatus({ row }: { row: TaskRow }): VNode {
  const { state, statusText, array, startedAtMs, endedAtMs } = row;
  if (array !== undefined)
    return html`<${ProgressBar} array=${array} /><span title=${statusText || undefined}>
      <${ProgressText} array=${array} />${statusText && html`<span class="reason">: ${statusText}</span>`}
    </span>`;
  const took = startedAtMs && endedAtMs ? ` in ${formatDuration(endedAtMs - startedAtMs)}` : '';
  const namesAgent = groupOfState[state] === 'running' && state !== 'TASK_UNREACHABLE';
  const { expectedStartMs } = row;
  const start = expectedStartMs
    ? `, starts ${formatExpectedStart(expectedStartMs, Date.now())}`
    : '';
  const rest =
    statusText === ''
      ? state === 'TASK_FINISHED'
        ? took
        : ''
      : `${namesAgent ? '' : ':'} ${statusText}`;
  return html`<span title=${statusText || undefined}><${StateLabel} state=${state} /><span class="reason">${start}${rest}</span></span>`;
}

export function ProgressBar({ array }: { array: ArrayView }): VNode {
  const parts = (['finished', 'unsuccessful', 'running', 'waiting'] as const)
    .filter((name) => array[name] > 0)
    .map((name) => html`<i class=${`is-${name}`} style=${{ flexGrow: array[name] }}></i>`);
  return html`<span class="progress" aria-hidden="true">${parts}</span>`;
}

/** Waiting elements come last, so that the reason can follow them. */
export function ProgressText({ array }: { array: ArrayView }): Content {
  const { unsuccessful, running, finished, waiting } = array;
  const parts = [
    unsuccessful > 0 &&
      html`<span class="failed">${formatNumber(unsuccessful)} unsuccessful</span>`,
    running > 0 && `${formatNumber(running)} running`,
    finished > 0 && `${formatNumber(finished)} finished`,
    waiting > 0 && `${formatNumber(waiting)} waiting`,
  ];
  return parts.filter(Boolean).flatMap((part, index) => (index === 0 ? [part] : [', ', part]));
}

/** Returns the task's name, with the index for an array element: `sweep_7`. */
export function formatTaskName({
  name,
  taskId,
  arrayId,
}: Pick<TaskRow, 'name' | 'taskId' | 'arrayId'>): string {
  return arrayId === undefined ? name : name + taskId.slice(arrayId.length);
}

/** Shows the short number by which the command line also identifies the task. */
export function TaskNumber({ task }: { task: Pick<TaskRow, 'taskId' | 'number'> }): VNode {
  return html`<small class="task-number">${formatTaskNumber(task)}</small>${' '}`;
}
