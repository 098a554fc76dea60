/** The bar above the task list: search box, state filters and match count. */
import type { VNode } from 'preact';
import { type StateGroup, stateGroups } from '../../../../protocol/tasks/task-groups.ts';
import { type Content, html } from '../../../ui/html.ts';
import type { ApiError } from '../../api/api-error.ts';
import { onlyCommands } from '../../api/calls.ts';
import { Command } from '../../components/command.ts';
import { formatNumber, pluralize } from '../../components/format.ts';
import { StatusIcon } from '../../components/status-icon.ts';
import { buildHref, setQuery } from '../../navigation/route.ts';
import { iconsByGroup } from '../states.ts';
import {
  getStateGroups,
  hasTerm,
  impliesCommands,
  selectsCalls,
  toggleCalls,
  toggleGroup,
  toggleTerm,
  toOlderQuery,
} from './search-text.ts';
import type { ListPage } from './use-list.ts';

const MINE = 'owner:me';

export interface SearchBarProps {
  readonly text: string;
  readonly page: ListPage | undefined;
  readonly error: ApiError | undefined;
  readonly renew: () => void;
  readonly enterList: () => void;
}

export function SearchBar({ text, page, error, renew, enterList }: SearchBarProps): VNode {
  const isInvalid = error?.code === 'BAD_REQUEST';
  const groups = getStateGroups(text);
  const type = ({ currentTarget }: Event) =>
    setQuery({ q: (currentTarget as HTMLInputElement).value }, { replace: true });
  const leave = (event: KeyboardEvent) => {
    if (event.key !== 'Enter' && event.key !== 'ArrowDown') return;
    event.preventDefault();
    enterList();
  };
  const renderFilter = (group: StateGroup) => html`<button type="button"
    aria-pressed=${groups.includes(group)} onClick=${() => setQuery({ q: toggleGroup(text, group) })}>
    <${StatusIcon} kind=${iconsByGroup[group]} />${group} <small>${page && formatNumber(page.counts[group])}</small>
  </button>`;
  const omittedBeforeMs = Math.max(page?.omittedBeforeMs ?? 0, page?.callsOmittedBeforeMs ?? 0);
  const older = omittedBeforeMs > 0 && toOlderQuery(text, Date.now() - omittedBeforeMs);
  const { newRows } = page?.changed ?? {};
  return html`<div class="task-search">
      <input class="field" type="search" aria-label="Search tasks" value=${text} onInput=${type} onKeyDown=${leave}
        spellcheck=${false} autocomplete="off" autocapitalize="off" aria-invalid=${isInvalid} aria-describedby="found"
        placeholder="name  state:failed  role:team  owner:me  agent:agent-1  since:1h  function:resize  key:order-7  label:team=ml" />
      <kbd class="wide-only" aria-hidden="true">/</kbd>
    </div>
    <div class="task-states">
      <div class="button-group" role="group" aria-label="Filters">
        ${stateGroups.map(renderFilter)}
        <button type="button" aria-pressed=${hasTerm(text, MINE)}
          onClick=${() => setQuery({ q: toggleTerm(text, MINE) })}>mine</button>
        <button type="button" aria-pressed=${selectsCalls(text)} title="The calls of functions and the runs of workflows, instead of the commands"
          onClick=${() => setQuery({ q: toggleCalls(text) })}>calls</button>
      </div>
      <p id="found">
        ${
          newRows !== undefined &&
          html`<button type="button" class="link" onClick=${renew}>
            ${newRows > 0 ? `Show ${formatNumber(newRows)} new` : 'Refresh'}
          </button>`
        }
        <span role="alert" class="failed">${isInvalid && error.message}</span>
        ${!isInvalid && page && html`<span>${pluralize(page.found, 'task')} in ${pluralize(page.rowCount, 'row')}</span>`}
        ${older && html`<a class="link" href=${buildHref('tasks', '', { q: older })}>Older matches</a>`}
      </p>
    </div>`;
}

/** Shown instead of an empty list. */
export function EmptyList({
  text,
  page,
  error,
}: Omit<SearchBarProps, 'renew' | 'enterList'>): Content {
  if (page === undefined)
    return html`<p class=${error ? 'empty' : 'empty loading'}>
      ${error ? `Cannot load tasks: ${error.message}` : 'Loading …'}
    </p>`;
  if (page.search === onlyCommands(''))
    return html`<div class="empty first-task">
      <p>No tasks yet. <a href=${buildHref('submit')}>Submit one</a>, or in a terminal:</p>
      <${Command} text="mesozoo submit -- echo hi" />
    </div>`;
  const { without } = page;
  return html`<p class="empty">No task matches.${' '}
    ${
      without &&
      html`<a href=${buildHref('tasks', '', { q: toggleTerm(text, without.word) })}>
        ${pluralize(without.found, 'match', 'matches')} without <code>${without.word}</code>.
      </a>`
    }
    ${impliesCommands(text) && html` <a href=${buildHref('tasks', '', { q: toggleCalls(text) })}>Search the calls.</a>`}
  </p>`;
}
