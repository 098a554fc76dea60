/** The "Go to" dialog (key `g`): finds a view, task, service, agent or role by part of its name. */

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { getAgentName } from '../../../protocol/agents/agent-ids.ts';
import { formatTaskNumber } from '../../../protocol/tasks/text/task-label.ts';
import { html } from '../../ui/html.ts';
import { onlyCommands } from '../api/calls.ts';
import { sendRequest } from '../api/connection.ts';
import { type RequestState, usePolling, useRequest } from '../api/use-request.ts';
import { buildHref, navigate } from '../navigation/route.ts';
import { impliesCommands } from '../tasks/list/search-text.ts';
import { findNamedArrays } from '../tasks/list/use-list.ts';
import { formatTaskName } from '../tasks/states.ts';
import { Dialog, dialog } from './dialogs.ts';
import { listTabs } from './views.ts';

const RESULTS_PER_KIND_MAX = 4;

interface Destination {
  readonly kind: string;
  readonly name: string;
  readonly href: string;
}

export function GoTo(): VNode {
  const [text, setText] = useState('');
  const [cursor, setCursor] = useState(0);
  const destinations = useDestinations(text.trim());
  const at = Math.min(cursor, destinations.length - 1);
  const open = ({ href }: Destination) => {
    dialog.show();
    navigate(href);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (by !== undefined) setCursor((at + by + destinations.length) % destinations.length);
    else if (event.key === 'Enter') open(destinations[at]!);
    else return;
    event.preventDefault();
  };
  const onInput = ({ target }: Event) => {
    setText((target as HTMLInputElement).value);
    setCursor(0);
  };
  return html`<${Dialog} label="Go to">
    <div class="destinations">
      <input
        class="field" role="combobox" aria-label="View, task, service, agent or role" placeholder="View, task, service, agent or role"
        aria-expanded="true" aria-controls="destinations" aria-activedescendant=${`destination-${at}`} maxlength="128"
        autocomplete="off" spellcheck=${false} value=${text} onInput=${onInput} onKeyDown=${onKeyDown}
      />
      <ul id="destinations" role="listbox" aria-label="Results">
        ${destinations.map(
          (
            destination,
            index,
          ) => html`<li id=${`destination-${index}`} role="option" aria-selected=${index === at} onClick=${() => open(destination)}>
            <span>${destination.name}</span><small>${destination.kind}</small>
          </li>`,
        )}
      </ul>
    </div>
  <//>`;
}

/** Always returns at least one destination. */
function useDestinations(text: string): readonly Destination[] {
  const has = (name: string) => name.toLowerCase().includes(text.toLowerCase());
  const views = [...listTabs(), { name: 'submit', title: 'Submit' }]
    .filter(({ title }) => has(title))
    .map(({ name, title }) => ({ kind: 'view', name: title, href: buildHref(name) }));
  const unlessEmpty = (body: object) => (text === '' ? undefined : body);
  const once = { everyMs: 0 };
  const findTasks = async () => {
    const open = await findNamedArrays(text);
    const limit = RESULTS_PER_KIND_MAX * (open.length > 0 ? 2 : 1);
    const search = impliesCommands(text) ? onlyCommands(text) : text;
    const { rows } = await sendRequest('task.search', { search, open, limit });
    // A name may contain the digits of a task's number, whose task must come first.
    const exact =
      /^\d+$/.test(text) && (await sendRequest('task.search', { search: `id:${text}` }));
    const all = [...(exact ? exact.rows : []), ...rows].filter(
      ({ taskId }) => !open.includes(taskId),
    );
    return { rows: [...new Map(all.map((row) => [row.taskId, row])).values()] };
  };
  const tasks = usePolling(text || undefined, findTasks, once);
  const agents = useRequest(
    'cluster.search',
    unlessEmpty({ search: text, limit: RESULTS_PER_KIND_MAX }),
    once,
  );
  const roles =
    useRequest('role.list', { limit: 500 }, once).value?.roles.filter(({ role }) => has(role)) ??
    [];
  const { services = [] } = useRequest('service.list', {}, once).value ?? {};
  if (text === '') return views;
  // Enter must not open a result of an earlier, shorter search text.
  const fresh = <Value>({ value, isStale }: RequestState<Value>) => (isStale ? undefined : value);
  return [
    ...views,
    ...services
      .filter(({ name }) => has(name))
      .sort((a, b) => a.name.length - b.name.length)
      .slice(0, RESULTS_PER_KIND_MAX)
      .map(({ name }) => ({ kind: 'service', name, href: buildHref('services', name) })),
    ...roles
      .slice(0, RESULTS_PER_KIND_MAX)
      .map(({ role }) => ({ kind: 'role', name: role, href: buildHref('roles', '', { role }) })),
    ...(fresh(agents)?.agents ?? []).map(({ agentId, hostname }) => ({
      kind: `agent on ${hostname}`,
      name: getAgentName(agentId),
      href: buildHref('agents', agentId),
    })),
    // The row of a task that has been pruned from the history has no name, and is left out.
    ...(fresh(tasks)?.rows ?? []).flatMap((row) =>
      'name' in row
        ? [
            {
              kind: `task ${formatTaskNumber(row)}`,
              name: formatTaskName(row),
              href: buildHref('task', row.taskId),
            },
          ]
        : [],
    ),
    { kind: 'search', name: `Tasks matching “${text}”`, href: buildHref('tasks', '', { q: text }) },
  ];
}
