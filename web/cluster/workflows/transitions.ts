/** The stored transitions of a run, and the controls that step through them. */
import type { VNode } from 'preact';
import type { RunView } from '../../../protocol/workflows/run-views.ts';
import { formatPoint, formatTrigger } from '../../chart/runs.ts';
import { html } from '../../ui/html.ts';
import { formatNumber, pluralize } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { Clock } from '../components/time.ts';
import { useKeys } from '../navigation/keys.ts';
import { buildHref, route, setQuery } from '../navigation/route.ts';
import { parseInteger } from '../tasks/task/output.ts';
import { formatStates } from './statuses.ts';

interface Props {
  readonly run: RunView;
  /** Of the shown transition. */
  readonly index: number;
}

/** The route counts from the run's start, so that it keeps its meaning when transitions are dropped. */
export function findShownIndex({ transitions, transitionsDropped }: RunView): number {
  const number = parseInteger(route.value.query.at, 1, transitionsDropped + transitions.length);
  if (number === undefined) return transitions.length - 1;
  return Math.max(0, number - 1 - transitionsDropped);
}

/** At the last transition, the page follows the run again. */
function show({ transitions, transitionsDropped }: RunView, index: number): void {
  const number = transitionsDropped + Math.max(0, index) + 1;
  setQuery({ at: index < transitions.length - 1 ? String(number) : undefined }, { replace: true });
}

export function Stepper({ run, index }: Props): VNode {
  const { transitions, transitionsDropped: dropped } = run;
  const isLast = index === transitions.length - 1;
  const back = () => show(run, index - 1);
  const forward = () => show(run, index + 1);
  useKeys({ ArrowLeft: ['Previous transition', back], ArrowRight: ['Next transition', forward] });
  return html`<small>${formatNumber(dropped + index + 1)} of ${formatNumber(dropped + transitions.length)}</small>
    <div class="buttons" role="group" aria-label="Transitions">
      <button type="button" class="button" aria-disabled=${index === 0} onClick=${back}>Back</button>
      <button type="button" class="button" aria-disabled=${isLast} onClick=${forward}>Forward</button>
      <button type="button" class="button" aria-disabled=${isLast} onClick=${() => show(run, transitions.length)}>Latest</button>
    </div>`;
}

export function Transitions({ run, index }: Props): VNode {
  const { transitions, transitionsDropped: dropped } = run;
  const uncreated = new Set(run.steps.filter(({ state }) => !state).map(({ taskId }) => taskId));
  const rows = transitions.map((transition, at) => {
    const { atMs, kind, states, steps = [], isIgnored } = transition;
    const links = steps
      .filter(({ taskId }) => !uncreated.has(taskId))
      .map(
        ({ name, taskId }) =>
          html`<a class="link" href=${buildHref('task', taskId)} title="Its task and output">step ${formatPoint(name)}</a>`,
      );
    return html`<li key=${dropped + at} aria-current=${at === index ? 'step' : undefined}>
      <button type="button" onClick=${() => show(run, at)}>
        <small><${Clock} atMs=${atMs} seconds /></small>
        <span><b class=${kind === 'error' ? 'failed' : ''}>${formatTrigger(transition)}</b>${isIgnored ? html` <small>ignored</small>` : ` → ${formatStates(states)}`}</span>
      </button>
      ${links}
    </li>`;
  });
  return html`<${Panel} title="Transitions" note="newest first" class="transitions">
    ${rows.length === 0 ? html`<p class="empty">No worker has started the run yet.</p>` : html`<ol>${rows.reverse()}</ol>`}
    ${dropped > 0 && html`<footer>Not stored: ${pluralize(dropped, 'earlier transition')}.</footer>`}
  <//>`;
}
