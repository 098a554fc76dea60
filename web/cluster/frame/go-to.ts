/** `g`: a few letters lead to a view, a task, an agent or a role. */

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { agentNameOf } from '../../../protocol/agents/agent-ids.ts';
import type { OverviewReplies } from '../../../protocol/cluster/overview-api.ts';
import type { RoleReplies } from '../../../protocol/cluster/role-api.ts';
import type { SearchReply } from '../../../protocol/tasks/task-search.ts';
import { html } from '../../view/html.ts';
import { type Asked, useAsked } from '../link/use-asked.ts';
import { go, hrefOf } from './address.ts';
import { Dialog, dialog } from './dialogs.ts';
import { navigation } from './views.ts';

const EACH_MAX = 4;

interface Place {
  readonly kind: string;
  readonly name: string;
  readonly href: string;
}

export function GoTo(): VNode {
  const [text, setText] = useState('');
  const [marked, setMarked] = useState(0);
  const places = usePlaces(text.trim());
  const at = Math.min(marked, places.length - 1);
  const leave = ({ href }: Place) => {
    dialog.show();
    go(href);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (by !== undefined) setMarked((at + by + places.length) % places.length);
    else if (event.key === 'Enter') leave(places[at]!);
    else return;
    event.preventDefault();
  };
  const onInput = ({ target }: Event) => {
    setText((target as HTMLInputElement).value);
    setMarked(0);
  };
  return html`<${Dialog} label="Go to">
    <div class="places">
      <input
        class="field" role="combobox" aria-label="A view, task, agent or role" placeholder="A view, task, agent or role"
        aria-expanded="true" aria-controls="places" aria-activedescendant=${`place-${at}`} maxlength="128"
        autocomplete="off" spellcheck=${false} value=${text} onInput=${onInput} onKeyDown=${onKeyDown}
      />
      <ul id="places" role="listbox" aria-label="Places">
        ${places.map(
          (
            place,
            index,
          ) => html`<li id=${`place-${index}`} role="option" aria-selected=${index === at} onClick=${() => leave(place)}>
            <span>${place.name}</span><small>${place.kind}</small>
          </li>`,
        )}
      </ul>
    </div>
  <//>`;
}

/** One at least. */
function usePlaces(text: string): readonly Place[] {
  const has = (name: string) => name.toLowerCase().includes(text.toLowerCase());
  const views = [...navigation, ['submit', 'Submit'] as const]
    .filter(([, title]) => has(title))
    .map(([name, title]) => ({ kind: 'view', name: title, href: hrefOf(name) }));
  const asking = (body: object) => (text === '' ? undefined : body);
  const once = { everyMs: 0 };
  const tasks = useAsked<SearchReply>(
    'task.search',
    asking({ search: text, limit: EACH_MAX }),
    once,
  );
  const agents = useAsked<OverviewReplies['search']>(
    'cluster.search',
    asking({ search: text, limit: EACH_MAX }),
    once,
  );
  const roles =
    useAsked<RoleReplies['list']>('role.list', { limit: 500 }, once).value?.roles.filter(
      ({ role }) => has(role),
    ) ?? [];
  if (text === '') return views;
  // Enter must not lead to what was found for fewer letters.
  const fresh = <Value>({ value, isStale }: Asked<Value>) => (isStale ? undefined : value);
  return [
    ...views,
    ...roles
      .slice(0, EACH_MAX)
      .map(({ role }) => ({ kind: 'role', name: role, href: hrefOf('roles', '', { role }) })),
    ...(fresh(agents)?.agents ?? []).map(({ agentId, hostname }) => ({
      kind: `agent on ${hostname}`,
      name: agentNameOf(agentId),
      href: hrefOf('agents', agentId),
    })),
    ...(fresh(tasks)?.lines ?? []).flatMap((line) =>
      'name' in line
        ? [{ kind: `task ${line.number}`, name: line.name, href: hrefOf('task', line.taskId) }]
        : [],
    ),
    { kind: 'search', name: `Tasks with “${text}”`, href: hrefOf('tasks', '', { q: text }) },
  ];
}
