/** The actions available for a task in its current state, each with its CLI command. */

import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { findServiceName } from '../../../../protocol/tasks/service-tasks.ts';
import { groupOfState } from '../../../../protocol/tasks/task-groups.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { TaskView } from '../../../../protocol/tasks/task-views.ts';
import { formatTaskLabel, formatTaskNumber } from '../../../../protocol/tasks/text/task-label.ts';
import { html } from '../../../ui/html.ts';
import { sendRequest } from '../../api/connection.ts';
import { Action } from '../../components/action.ts';
import { ChartLink } from '../../components/chart-link.ts';
import { Command } from '../../components/command.ts';
import { formatNumber } from '../../components/format.ts';
import { buildHref, navigate } from '../../navigation/route.ts';
import { newIdempotencyKey } from '../idempotency.ts';

const labels = {
  retry: 'Retry',
  hold: 'Hold',
  release: 'Release',
  requeue: 'Requeue',
  kill: 'Kill',
};
type TaskAction = keyof typeof labels;

export interface TaskActionsProps {
  readonly task: TaskView;
  readonly isHeld: boolean;
  readonly retriedAs: string | undefined;
  /** How many of an array's unsuccessful elements a retry skips. */
  readonly alreadyRetried: number | undefined;
  /** If the user lacks permission: who has it. */
  readonly denied: string | undefined;
}

export function TaskActions({
  task,
  isHeld,
  retriedAs,
  alreadyRetried = 0,
  denied,
}: TaskActionsProps): VNode {
  const { taskId, array } = task;
  const [hovered, setHovered] = useState<TaskAction>();
  const key = useRef(newIdempotencyKey());
  const actions = getActions(task, isHeld);
  const run = async (action: TaskAction) => {
    if (action === 'retry' && retriedAs === undefined) {
      // The page of an ended task is not polled, so it may not know of a retry from elsewhere.
      const now = await sendRequest('task.explain', { taskId });
      if (now.retriedAs !== undefined) return 'Not retried: it has been retried meanwhile.';
    }
    const more = action === 'retry' && { idempotencyKey: key.current };
    const reply = await sendRequest(`task.${action}`, { taskId, ...more });
    if (action === 'retry') navigate(buildHref('task', reply.taskId));
    return undefined;
  };
  const questions: Partial<Record<TaskAction, string | undefined>> = {
    kill: `Kill task ${formatTaskLabel(task)}?`,
    requeue: 'If it still runs on its host, it will run twice.',
    retry: retriedAs && 'It has been retried already. Run it once more?',
  };
  const buttons = actions.map((action) => {
    const onHover = () => setHovered(action);
    const affected =
      array &&
      (action === 'retry'
        ? array.unsuccessful - alreadyRetried
        : array.waiting + (action === 'kill' ? array.running : 0));
    // Hold and Release share one button, so that it keeps the focus.
    return html`<span key=${action === 'release' ? 'hold' : action} onPointerEnter=${onHover} onFocusIn=${onHover}><${Action}
      label=${affected === undefined ? labels[action] : `${labels[action]}: ${formatNumber(affected)}`}
      kind=${action === 'kill' ? 'danger' : undefined}
      disabled=${denied !== undefined || (action === 'retry' && affected === 0)}
      confirm=${questions[action]}
      run=${() => run(action)}
    /></span>`;
  });
  // An ended call moves to the history within seconds, and is no actor from then on.
  const hasChart = task.request.function === undefined || !isFinal(task.state);
  const commandAction = actions.find((action) => action === hovered) ?? actions[0];
  return html`<div class="task-actions">
    <div class="buttons" role="group" aria-label="Task actions">
      ${retriedAs && html`<a class="button main" href=${buildHref('task', retriedAs)}>View its retry</a>`}
      ${buttons}
      ${alreadyRetried > 0 && html`<small>${formatNumber(alreadyRetried)} retried already</small>`}
      ${hasChart && html`<${ChartLink} class="button" of=${[`task.${taskId}`]} />`}
    </div>
    ${
      commandAction !== undefined &&
      (denied === undefined
        ? html`<${Command} text=${`mesozoo ${commandAction} ${formatTaskNumber(task)}`} />`
        : html`<small>${denied} can do this.</small>`)
    }
  </div>`;
}

function getActions({ state, array, request }: TaskView, isHeld: boolean): readonly TaskAction[] {
  // A service alone decides how often its program runs.
  if (findServiceName(request) !== undefined && isFinal(state)) return [];
  if (state === 'TASK_UNREACHABLE' && request.requeue !== false && !findServiceName(request))
    return ['requeue', 'kill'];
  if (isFinal(state)) return array?.unsuccessful === 0 ? [] : ['retry'];
  const waits = array === undefined ? groupOfState[state] === 'waiting' : array.waiting > 0;
  return waits ? [isHeld ? 'release' : 'hold', 'kill'] : ['kill'];
}
