/** The page of one run: its active states, stored transitions, steps, timers and data. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { formatDuration } from '../../../protocol/core/format.ts';
import type { RunView } from '../../../protocol/workflows/run-views.ts';
import { expandStates, formatPoint, inferTaken, readGraph } from '../../chart/runs.ts';
import { type Content, html } from '../../ui/html.ts';
import { sendRequest } from '../api/connection.ts';
import { useRequest } from '../api/use-request.ts';
import { Action } from '../components/action.ts';
import { pluralize } from '../components/format.ts';
import { Json, ThrownError } from '../components/json.ts';
import { Panel } from '../components/panel.ts';
import { Clock, nowMs, Since } from '../components/time.ts';
import { buildHref, route } from '../navigation/route.ts';
import { State } from '../services/states.ts';
import { toSentence } from '../tasks/explanation.ts';
import { StateLabel } from '../tasks/states.ts';
import { Events } from './events.ts';
import { MachineChart } from './machine-chart.ts';
import { formatRunName, formatStates, hasEnded, runAppearances } from './statuses.ts';
import { findShownIndex, Stepper, Transitions } from './transitions.ts';

export function Run(): VNode {
  const { id } = route.value;
  const [isOver, setOver] = useState(false);
  const result = useRequest('workflow.get', { taskId: id }, { everyMs: isOver ? 0 : 1_000 });
  const { value, error } = result;
  useEffect(() => setOver(value !== undefined && hasEnded(value)), [value]);
  if (error?.isAnswer)
    return html`<p class="panel empty">${toSentence(error.message)} <a href=${buildHref('workflows')}>View all workflows</a></p>`;
  if (value === undefined) return html`<${Panel} title=${`Run ${id}`} result=${result} />`;
  return html`<${LoadedRun} run=${value} />`;
}

function LoadedRun({ run }: { run: RunView }): VNode {
  const { workflow, transitions, redacted, failure } = run;
  const described = useRequest('workflow.describe', { workflow }, { everyMs: 10_000 });
  const definition = described.value?.definition;
  const graph = useMemo(() => (definition ? readGraph(definition) : undefined), [definition]);
  const index = findShownIndex(run);
  const isPast = index < transitions.length - 1;
  const states = isPast ? transitions[index]!.states : run.states;
  const active = useMemo(() => expandStates(states), [states.join('\n')]);
  const last = useMemo(
    () => graph && inferTaken(graph, transitions[index - 1], transitions[index]),
    [graph, index + run.transitionsDropped],
  );
  const unknown = graph ? states.filter((state) => state !== '' && !graph.nodes.has(state)) : [];
  const renderData = (title: string, value: unknown, note?: Content) =>
    value !== undefined &&
    html`<${Panel} title=${title} note=${note}><${Json} label=${title} value=${value} /><//>`;
  return html`<${Header} run=${run} />
    ${failure && html`<${Panel} title="Stopped by an error" note="Repair its cause, and then retry."><${ThrownError} error=${failure} /><//>`}
    <div class="columns run">
      <div class="column">
        <${Panel} title=${isPast ? 'Earlier' : hasEnded(run) ? 'At its end' : 'Now'} note=${formatStates(states)} result=${described}
          class="machine-panel" side=${transitions.length > 0 && html`<${Stepper} run=${run} index=${index} />`}>
          ${definition !== undefined && html`<${MachineChart} definition=${definition} active=${active} last=${last} label=${`Statechart of ${workflow}, in ${formatStates(states)}`} />`}
          ${unknown.length > 0 && html`<footer>The deployed machine no longer has ${formatStates(unknown)}.</footer>`}
        <//>
      </div>
      <div class="column">
        ${
          redacted
            ? html`<p class="panel empty">Only its owner ${run.owner}, the managers of its role and operators can see the data and transitions of this run, and control it.</p>`
            : html`${!hasEnded(run) && html`<${Events} run=${run} graph=${graph} />`}
                <${Awaited} run=${run} />
                <${Transitions} run=${run} index=${index} />
                ${renderData('Output', run.output)}
                ${renderData('Context', run.context, isPast && 'as it is now; earlier ones are not stored')}
                ${renderData('Input', run.input)}`
        }
      </div>
    </div>`;
}

function Header({ run }: { run: RunView }): VNode {
  const { workflow, taskId, number, status, redacted } = run;
  const change = (name: 'cancel' | 'retry') => async () =>
    void (await sendRequest(`workflow.${name}`, { taskId }));
  return html`<header class="task-head">
    <div>
      <div class="task-title">
        <h2><a class="link" href=${buildHref('workflows', workflow)}>${workflow}</a> ${formatRunName(run)}</h2>
        <p role="status"><${State} of=${runAppearances[status]} /></p>
      </div>
      <p class="task-properties">
        <span>owner ${run.owner}</span>
        <span>started <${Clock} atMs=${run.startedAtMs} /></span>
        <span>${hasEnded(run) ? html`ended <${Clock} atMs=${run.changedAtMs} />` : html`last transition <${Since} atMs=${run.changedAtMs} /> ago`}</span>
        <span><a href=${buildHref('task', taskId)}>task ${number}</a></span>
      </p>
    </div>
    ${
      !redacted &&
      !hasEnded(run) &&
      html`<div class="buttons" role="group" aria-label="Run actions">
        ${status === 'stopped' && html`<${Action} key="retry" label="Retry" kind="main" run=${change('retry')} />`}
        ${status === 'held' && html`<${Action} key="release" label="Release" run=${async () => void (await sendRequest('task.release', { taskId }))} />`}
        <${Action} key="cancel" label="Cancel the run" kind="danger" run=${change('cancel')}
          confirm="Its steps are killed, and its machine gets no event." />
      </div>`
    }
  </header>`;
}

function Awaited({ run }: { run: RunView }): Content {
  const { steps, timers, pending } = run;
  if (hasEnded(run) || steps.length + timers.length + pending === 0) return undefined;
  return html`<${Panel} title="Steps and timers" class="awaited">
    <dl class="properties">
      ${steps.map(
        ({ name, taskId, state, isAbandoned }) => html`<dt>Step</dt><dd>
          ${state ? html`<a class="link" href=${buildHref('task', taskId)}>${formatPoint(name)}</a>: <${StateLabel} state=${state} />` : `${formatPoint(name)}: not submitted yet`}
          ${isAbandoned && ', and its state has been left'}</dd>`,
      )}
      ${timers.map(
        ({ name, dueAtMs }) =>
          html`<dt>Timer</dt><dd>${formatPoint(name)}: <${Due} atMs=${dueAtMs} /></dd>`,
      )}
      ${pending > 0 && html`<dt>Pending</dt><dd>${pluralize(pending, 'transition')}, for an event, a timer or the end of a step</dd>`}
    </dl>
  <//>`;
}

function Due({ atMs }: { atMs: number }): Content {
  const leftMs = atMs - nowMs.value;
  // A delay may end after the last date that can be formatted.
  const hasDate = !Number.isNaN(new Date(atMs).getTime());
  return html`${leftMs > 0 ? `in ${formatDuration(leftMs)}` : 'due'}${hasDate && html` <small>(<${Clock} atMs=${atMs} />)</small>`}`;
}
