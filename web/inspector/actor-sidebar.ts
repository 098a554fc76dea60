/** The list of actors, grouped by kind, with its filter. */

import type { VNode } from 'preact';
import { formatDuration, pluralize } from '../../protocol/core/format.ts';
import * as store from '../live/store.ts';
import type { GroupRow, ListRow } from '../model/actor-list.ts';
import { openAtOnceMax } from '../model/actor-list.ts';
import {
  capitalize,
  formatActorName,
  getInnermostState,
  getTone,
  pluralizeKind,
} from '../model/format.ts';
import { type Actor, isGone, type Step } from '../model/history.ts';
import { classes, html } from '../ui/html.ts';
import { Icon } from '../ui/icons.ts';
import { memo } from '../ui/memo.ts';
import { VirtualList } from '../ui/virtual-list.ts';

export const filterInputId = 'filter';
const rowHeight = 28;

export function ActorSidebar(): VNode {
  const { rows, shown, total } = store.list.value;
  const cursor = store.cursor.value;
  const cursorIndex = rows.findIndex(
    (row) => row.row === 'actor' && row.actor.sessionId === cursor,
  );
  return html`
    <nav class="actors" aria-label="Actors of the cluster">
      <label class="filter">
        <${Icon} name="search" />
        <input
          id=${filterInputId}
          type="search"
          placeholder="Kind, name or state"
          aria-label="Filter actors by kind, name or state"
          autocomplete="off"
          spellcheck=${false}
          value=${store.filter.value}
          onInput=${(event: InputEvent) => {
            store.filter.value = (event.target as HTMLInputElement).value;
          }}
        />
        ${store.filter.value === '' && html`<kbd>/</kbd>`}
      </label>
      ${
        rows.length === 0
          ? html`<${NoActors} total=${total} />`
          : html`<${VirtualList}
              class="actors-list"
              label=${`${shown} of ${total} actors`}
              rowHeight=${rowHeight}
              count=${rows.length}
              cursorIndex=${cursorIndex}
              cursorId=${cursorIndex < 0 ? undefined : getRowId(cursor!)}
              row=${(index: number) => renderRow(rows[index]!)}
            />`
      }
      <footer class="actors-foot">
        ${shown === total ? `${formatActorCount(total)}` : `${shown.toLocaleString('en')} of ${formatActorCount(total)}`}
      </footer>
    </nav>
  `;
}

const formatActorCount = (total: number) => pluralize(total.toLocaleString('en'), 'actor');

const getRowId = (sessionId: string) => `actor-${sessionId}`;

const renderRow = (row: ListRow) =>
  row.row === 'group'
    ? html`<${Group} key=${`group ${row.kind}`} group=${row} />`
    : html`<${Row}
        key=${row.actor.sessionId}
        actor=${row.actor}
        step=${row.step}
        leads=${row.leads}
        ended=${row.ended}
      />`;

function Group({ group }: { group: GroupRow }): VNode {
  const title = capitalize(pluralizeKind(group.kind));
  const count = group.shown === group.total ? group.live : group.shown;
  const mayOpen = group.shown > 1 && group.shown <= openAtOnceMax;
  return html`
    <div class="actors-group" role="presentation">
      <span class="actors-group-title">${title}</span>
      <span class="actors-group-count" title=${`${group.live} live, ${group.total} total`}>
        ${count.toLocaleString('en')}${count !== group.total && html`<i> / ${group.total.toLocaleString('en')}</i>`}
      </span>
      ${
        mayOpen &&
        html`<button
          class="icon-button actors-group-open"
          role="option"
          aria-selected="false"
          title=${`Open these ${group.shown} side by side`}
          aria-label=${`Open the ${group.shown} ${title} side by side`}
          onClick=${() => store.openAll(group.sessionIds)}
        >
          <${Icon} name="beside" />
        </button>`
      }
    </div>
  `;
}

interface RowProps {
  readonly actor: Actor;
  readonly step: Step;
  readonly leads: boolean;
  readonly ended: boolean;
}

const Row = memo(({ actor, step, leads, ended }: RowProps): VNode => {
  const { sessionId } = actor;
  const isOpen = store.open.value.includes(sessionId);
  return html`
    <div
      id=${getRowId(sessionId)}
      class=${classes({
        'actors-row': true,
        'is-open': isOpen,
        'has-cursor': store.cursor.value === sessionId,
        'is-ended': ended,
        leads,
        [`tone-${getTone(step.toText, step.status)}`]: true,
      })}
      role="option"
      aria-selected=${isOpen}
      aria-description=${`${actor.kind} ${actor.id}, ${step.toText || 'state unknown'}${leads ? ', leader' : ''}`}
      title=${`${sessionId}\n${step.toText}`}
      onClick=${(event: MouseEvent) => {
        store.cursor.value = sessionId;
        if (event.shiftKey || event.ctrlKey || event.metaKey) store.openBeside(sessionId);
        else store.openAlone(sessionId);
      }}
    >
      <i class="dot"></i>
      <span class="actors-row-name">${formatActorName(actor.kind, actor.name)}</span>
      <span class="actors-row-state">${formatShortState(step, leads)}</span>
      <${Since} step=${step} />
      <button
        class="icon-button actors-row-beside"
        tabindex="-1"
        title=${isOpen ? 'Close' : 'Open beside the others (o)'}
        aria-label=${isOpen ? `Close ${sessionId}` : `Open ${sessionId} beside the others`}
        onClick=${(event: MouseEvent) => {
          event.stopPropagation();
          if (isOpen) store.close(sessionId);
          else store.openBeside(sessionId);
        }}
      >
        <${Icon} name=${isOpen ? 'close' : 'beside'} />
      </button>
    </div>
  `;
});

/** A separate component, so that a clock tick updates only this text. */
function Since({ step }: { step: Step }): VNode {
  store.second.value;
  return html`<span class="actors-row-since" aria-hidden="true">${formatDuration(store.getDisplayedNow() - step.since)}</span>`;
}

/** Returns the innermost state, or `leading` for a leader. The chart shows the outer states. */
function formatShortState(step: Step, leads: boolean): string {
  if (isGone(step)) return 'gone';
  return leads ? 'leading' : getInnermostState(step.toText);
}

function NoActors({ total }: { total: number }): VNode {
  if (total > 0)
    return html`<div class="actors-empty">
      <p>No actor matches the filter.</p>
      <button
        class="text-button"
        onClick=${() => {
          store.filter.value = '';
        }}
      >
        Clear the filter
      </button>
    </div>`;
  if (store.moment.value !== undefined)
    return html`<div class="actors-empty"><p>No actors were recorded at this moment.</p></div>`;
  const isOpen = store.connection.value.state === 'open';
  return html`<div class="actors-empty">
    <p>${isOpen ? 'No actors yet.' : 'Not connected yet.'}</p>
    ${isOpen && html`<p>Is a cluster running? <code>mesozoo status</code> tells.</p>`}
  </div>`;
}
