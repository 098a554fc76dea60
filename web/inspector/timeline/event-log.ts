/** The event log of the open charts, in time order. Clicking an event jumps to its moment. */
import type { VNode } from 'preact';
import * as store from '../../live/store.ts';
import {
  formatActorName,
  formatClockTime,
  formatEventName,
  getInnermostState,
  getTone,
} from '../../model/format.ts';
import { countUntil, isGone, type Step, splitId } from '../../model/history.ts';
import { classes, html } from '../../ui/html.ts';
import { memo } from '../../ui/memo.ts';
import { VirtualList } from '../../ui/virtual-list.ts';
import { StepDetails } from './step-details.ts';

export const eventLogId = 'events';
const rowHeight = 44;

export function EventLog(): VNode {
  const steps = store.getOpenSteps();
  const moment = store.moment.value;
  const selected = store.selected.value;
  // The last step at the displayed moment, which the log keeps in view.
  const current = (moment === undefined ? steps.length : countUntil(steps, moment)) - 1;
  return html`
    <aside class="log" aria-label="Event log of the open charts" id=${eventLogId}>
      <header class="log-head">
        <h2>Events</h2>
        <span class="log-count">${steps.length.toLocaleString('en')}</span>
      </header>
      ${
        steps.length === 0
          ? html`<p class="log-empty">No events yet.</p>`
          : html`<${VirtualList}
              class="log-list"
              label="Events"
              rowHeight=${rowHeight}
              count=${steps.length}
              cursorIndex=${current}
              cursorId=${steps[current] && getRowId(steps[current])}
              row=${(index: number) => {
                const step = steps[index]!;
                return html`<${Row}
                  key=${step.number}
                  step=${step}
                  later=${index > current}
                  current=${moment !== undefined && index === current}
                  selected=${step === selected}
                />`;
              }}
            />`
      }
      ${selected !== undefined && html`<${StepDetails} step=${selected} />`}
    </aside>
  `;
}

const getRowId = (step: Step) => `step-${step.number}`;

interface RowProps {
  readonly step: Step;
  /** True if the step is after the displayed moment. */
  readonly later: boolean;
  readonly current: boolean;
  readonly selected: boolean;
}

const Row = memo(({ step, later, current, selected }: RowProps): VNode => {
  const moved = step.fromText !== step.toText;
  const state = isGone(step) ? 'gone' : getInnermostState(step.toText);
  return html`
    <div
      id=${getRowId(step)}
      class=${classes({ 'log-row': true, 'is-later': later, 'is-current': current, 'is-selected': selected })}
      role="option"
      aria-selected=${selected}
      title=${`${step.actorId}\n${formatEventName(step)}\n${step.fromText} → ${step.toText}`}
      onClick=${() => {
        store.goTo(step);
        store.selected.value = step;
      }}
    >
      <span class="log-line">
        <b class="log-event">${formatEventName(step)}</b>
        <time>${formatClockTime(step.at)}</time>
      </span>
      <span class="log-line">
        <span class="log-actor">${getActorName(step)}</span>
      <span class=${`log-change tone-${getTone(step.toText, step.status)}`}>
        ${moved && step.fromText !== '' && html`${getInnermostState(step.fromText)}<i>→</i>`}
        <i class="dot"></i>${state}
      </span></span>
    </div>
  `;
});

function getActorName({ actorId }: Step): string {
  const { kind, id } = splitId(actorId);
  return formatActorName(kind, store.history.actors.get(actorId)?.name ?? id);
}
