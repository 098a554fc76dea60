/** Above the list: its words, the states as switches, and how much was found. */
import type { VNode } from 'preact';
import { type StateGroup, stateGroups } from '../../../../protocol/tasks/task-groups.ts';
import { type Content, html } from '../../../view/html.ts';
import { hrefOf, setQuery } from '../../frame/address.ts';
import type { Refusal } from '../../link/refusal.ts';
import { Command } from '../../parts/command.ts';
import { Mark } from '../../parts/mark.ts';
import { count, plural } from '../../parts/words.ts';
import { markOfGroup } from '../states.ts';
import { groupsIn, hasWord, withGroupSwitched, withWordSwitched } from './search-text.ts';
import type { ListPart } from './use-list.ts';

const MINE = 'owner:me';

export interface SearchBarProps {
  readonly text: string;
  readonly part: ListPart | undefined;
  readonly error: Refusal | undefined;
  readonly renew: () => void;
  readonly enterList: () => void;
}

export function SearchBar({ text, part, error, renew, enterList }: SearchBarProps): VNode {
  const isWrong = error?.code === 'BAD_REQUEST';
  const groups = groupsIn(text);
  const type = ({ currentTarget }: Event) =>
    setQuery({ q: (currentTarget as HTMLInputElement).value }, { replace: true });
  const leave = (event: KeyboardEvent) => {
    if (event.key !== 'Enter' && event.key !== 'ArrowDown') return;
    event.preventDefault();
    enterList();
  };
  const switchOf = (group: StateGroup) => html`<button type="button"
    aria-pressed=${groups.includes(group)} onClick=${() => setQuery({ q: withGroupSwitched(text, group) })}>
    <${Mark} kind=${markOfGroup[group]} />${group} <small>${part && count(part.counts[group])}</small>
  </button>`;
  const { newLines } = part?.changed ?? {};
  return html`<div class="task-search">
      <input class="field" type="search" aria-label="Search tasks" value=${text} onInput=${type} onKeyDown=${leave}
        spellcheck=${false} autocomplete="off" autocapitalize="off" aria-invalid=${isWrong} aria-describedby="found"
        placeholder="name  state:failed  role:team  owner:me  agent:agent-1  since:1h" />
      <kbd class="wide" aria-hidden="true">/</kbd>
    </div>
    <div class="task-states">
      <div class="switches" role="group" aria-label="Only these">
        ${stateGroups.map(switchOf)}
        <button type="button" aria-pressed=${hasWord(text, MINE)}
          onClick=${() => setQuery({ q: withWordSwitched(text, MINE) })}>mine</button>
      </div>
      <p id="found">
        ${
          newLines !== undefined &&
          html`<button type="button" class="link" onClick=${renew}>
            ${newLines > 0 ? `Show ${count(newLines)} new` : 'Bring up to date'}
          </button>`
        }
        <span role="alert" class="failed">${isWrong && error.message}</span>
        ${!isWrong && part && html`<span>${plural(part.found, 'task')} on ${plural(part.lineCount, 'line')}</span>`}
      </p>
    </div>`;
}

/** In the place of a list without lines. */
export function Nothing({
  text,
  part,
  error,
}: Omit<SearchBarProps, 'renew' | 'enterList'>): Content {
  if (part === undefined)
    return html`<p class=${error ? 'empty' : 'empty loading'}>
      ${error ? `The tasks cannot be shown: ${error.message}` : 'Loading …'}
    </p>`;
  if (part.search === '')
    return html`<div class="empty first-task">
      <p>There is no task yet. <a href=${hrefOf('submit')}>Submit one</a>, or in a terminal:</p>
      <${Command} text="mesozoo submit -- echo hi" />
    </div>`;
  const { without } = part;
  return html`<p class="empty">No task matches.${' '}
    ${
      without &&
      html`<a href=${hrefOf('tasks', '', { q: withWordSwitched(text, without.word) })}>
        Without <code>${without.word}</code> ${count(without.found)} ${without.found === 1 ? 'does' : 'do'}.
      </a>`
    }
  </p>`;
}
