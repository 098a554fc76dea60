/** What can be done with one task in its state, each with the same as a command. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { TaskReplies, TaskView } from '../../../../protocol/tasks/task-api.ts';
import { groupOfState } from '../../../../protocol/tasks/task-groups.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import { html } from '../../../view/html.ts';
import { chartsHref, go, hrefOf } from '../../frame/address.ts';
import { ask } from '../../link/link.ts';
import { Action } from '../../parts/action.ts';
import { Command } from '../../parts/command.ts';
import { count } from '../../parts/words.ts';
import { newIdempotencyKey } from '../idempotency.ts';

const labels = { retry: 'Try again', hold: 'Hold', release: 'Release', kill: 'Kill' };
type Deed = keyof typeof labels;

export interface DeedsProps {
  readonly task: TaskView;
  readonly isHeld: boolean;
  /** Who may, where this person may not. */
  readonly denied: string | undefined;
}

export function Deeds({ task, isHeld, denied }: DeedsProps): VNode {
  const { taskId, name, array } = task;
  const [pointedAt, setPointedAt] = useState<Deed>();
  const key = useRef(newIdempotencyKey());
  const deeds = deedsFor(task, isHeld);
  const run = async (deed: Deed) => {
    const more = deed === 'retry' && { idempotencyKey: key.current };
    const reply = await ask<TaskReplies[Deed]>(`task.${deed}`, { taskId, ...more });
    if (deed === 'retry') go(hrefOf('task', reply.taskId));
  };
  const buttons = deeds.map((deed) => {
    const point = () => setPointedAt(deed);
    const meant =
      array &&
      (deed === 'retry' ? array.unfinished : array.waiting + (deed === 'kill' ? array.running : 0));
    // Hold and Release are one button, which keeps the focus.
    return html`<span key=${deed === 'release' ? 'hold' : deed} onPointerEnter=${point} onFocusIn=${point}><${Action}
      label=${meant === undefined ? labels[deed] : `${labels[deed]}: ${count(meant)}`}
      kind=${deed === 'kill' ? 'harm' : undefined}
      isIdle=${denied !== undefined}
      confirm=${deed === 'kill' ? `Kill ${name}?` : undefined}
      run=${() => run(deed)}
    /></span>`;
  });
  const spelled = deeds.find((deed) => deed === pointedAt) ?? deeds[0];
  return html`<div class="task-deeds">
    <div class="buttons" role="group" aria-label="What to do with it">
      ${buttons}
      <a class="button" href=${chartsHref(`task.${taskId}`)}>Statechart</a>
    </div>
    ${
      spelled !== undefined &&
      (denied === undefined
        ? html`<${Command} text=${`mesozoo ${spelled} ${taskId}`} />`
        : html`<small>${denied} may do this.</small>`)
    }
  </div>`;
}

function deedsFor({ state, array }: TaskView, isHeld: boolean): readonly Deed[] {
  if (isFinal(state)) return array?.unfinished === 0 ? [] : ['retry'];
  const waits = array === undefined ? groupOfState[state] === 'waiting' : array.waiting > 0;
  return waits ? [isHeld ? 'release' : 'hold', 'kill'] : ['kill'];
}
