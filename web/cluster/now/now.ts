/** Is all well? If not, what first? And how are mine? */
import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import type { Amounts, RoleView } from '../../../protocol/cluster/role-api.ts';
import type { SearchReply } from '../../../protocol/tasks/task-search.ts';
import { html } from '../../view/html.ts';
import { Columns, FillKey } from '../agents/fill.ts';
import { hrefOf } from '../frame/address.ts';
import { rowKeys, useKeys } from '../frame/keys.ts';
import { ask, clusterNowMs } from '../link/link.ts';
import { type Asked, useAsked, useLoaded } from '../link/use-asked.ts';
import { Command } from '../parts/command.ts';
import { Mark } from '../parts/mark.ts';
import { Panel } from '../parts/panel.ts';
import { Clock, Since } from '../parts/time.ts';
import { count } from '../parts/words.ts';
import { useMembers } from '../quorum/members.ts';
import {
  Counts,
  dominant,
  policyWords,
  type RolesNow,
  Share,
  shareKey,
  useRoles,
} from '../roles/shares.ts';
import { Doing, StateMark } from '../tasks/states.ts';
import { Figures, HowWell } from './figures.ts';
import { failedWords, knownLines, type Trouble, troublesOf } from './troubles.ts';

const ROLES_SHOWN = 10;
const YOURS_SHOWN = 6;

export function Now(): VNode {
  const overview = useAsked<Overview>('cluster.overview', {});
  const roles = useRoles();
  const members = useMembers(5_000);
  const waiting = useSearch({ search: 'state:waiting', reverse: true, limit: 1 });
  const failed = useSearch({ search: failedWords, sort: 'ended', limit: 50 });
  // What the sentences name: tasks that cannot run, and the last failure in an array.
  const stuckIds = overview.value?.stuck.flatMap(({ taskId }) => taskId ?? []) ?? [];
  const stuck = useSearch(
    stuckIds.length > 0 ? { search: `id:${stuckIds.join(',')}`, limit: 10 } : undefined,
  );
  const arrayId = failed.value?.lines.find((line) => 'array' in line)?.taskId;
  const element = useSearch(
    arrayId === undefined
      ? undefined
      : { search: `${failedWords} id:${arrayId}`, open: [arrayId], sort: 'ended', limit: 2 },
  );
  useKeys(rowKeys);
  const troubles = troublesOf({
    overview: overview.value,
    roles: roles.value,
    members: members.value,
    failed: failed.value,
    named: knownLines(stuck.value).concat(knownLines(element.value)),
    nowMs: clusterNowMs(),
  });
  const drawn = Object.values(overview.value?.columns ?? {})[0];
  return html`<${Figures} overview=${overview.value} waiting=${waiting.value} hour=${failed.value} />
    <div class="columns">
      <div class="column">
        <${Troubles} troubles=${troubles} sources=${[overview, roles, members, failed]} />
        <${Yours} />
        <${Shares} asked=${roles} whole=${overview.value?.fill.total ?? {}} />
      </div>
      <div class="column">
        <${Panel} title="Agents" asked=${overview} side=${html`<a class="link" href="#/agents">All agents</a>`}
          note=${drawn && (drawn.some((column) => column?.agentId) ? 'a column each' : 'the fullest first')}>
          ${drawn ? html`<${Columns} overview=${overview.value} /><${FillKey} />` : overview.value && html`<p class="empty">None is registered.</p>`}
        <//>
        <${HowWell} minutes=${overview.value?.minutes} />
      </div>
    </div>`;
}

/** Always a new list, for which the last is given up: the master keeps only so many. */
function useSearch(body: object | undefined): Asked<SearchReply> {
  const listId = useRef<string | undefined>(undefined);
  const load = async () => {
    const reply = await ask<SearchReply>('task.search', {
      ...body,
      listId: listId.current,
      renew: true,
    });
    listId.current = reply.listId;
    return reply;
  };
  return useLoaded(body && JSON.stringify(body), load, { everyMs: 3_000 });
}

function Troubles({
  troubles,
  sources,
}: {
  troubles: readonly Trouble[];
  sources: readonly Asked<unknown>[];
}): VNode {
  // That all is well is said only when all has been heard.
  const missing = sources.find(({ value }) => value === undefined);
  const note = troubles.length > 1 && `${troubles.length}, the worst first`;
  return html`<${Panel} title="Needs a look" note=${note} class="look" asked=${troubles.length === 0 || missing?.error ? missing : undefined}>
    ${troubles.length === 0 && !missing && html`<p class="pad verdict"><${Mark} kind="done" /><span>Nothing needs you.</span></p>`}
    <ol>
      ${troubles.map(
        ({ mark, title, text, sinceMs, action }) => html`<li key=${action?.[1] ?? text}>
          <${Mark} kind=${mark} label=${mark === 'fail' ? 'Urgent' : 'Soon'} />
          <div><h3>${title}</h3><p>${text}</p></div>
          <small>${sinceMs && html`<${Since} atMs=${sinceMs} />`}</small>
          ${action && html`<a class="button" data-row href=${action[1]}>${action[0]}</a>`}
        </li>`,
      )}
    </ol>
  <//>`;
}

function Yours(): VNode {
  const asked = useSearch({ search: 'owner:me', limit: YOURS_SHOWN });
  const lines = knownLines(asked.value);
  const all =
    lines.length > 0 &&
    html`<a class="link" href=${hrefOf('tasks', '', { q: 'owner:me' })}>All ${count(asked.value!.found)}</a>`;
  return html`<${Panel} title="Yours" note=${lines.length > 1 && 'the newest first'} side=${all} class="mine" asked=${asked}>
    ${
      asked.value &&
      lines.length === 0 &&
      html`<p class="empty">You have no task yet. <a href="#/submit">Submit one</a> here, or in a terminal:</p>
        <div class="pad"><${Command} text="mesozoo submit -- echo hello" /></div>`
    }
    <ol>
      ${lines.map(
        (line) => html`<li key=${line.taskId}>
          <${StateMark} state=${line.state} />
          <a data-row href=${hrefOf('task', line.taskId)}>${line.name}</a>
          <${Doing} line=${line} />
          ${line.endedAtMs ? html`<${Clock} atMs=${line.endedAtMs} />` : html`<${Since} atMs=${line.startedAtMs ?? line.submittedAtMs} />`}
        </li>`,
      )}
    </ol>
  <//>`;
}

function Shares({ asked, whole }: { asked: Asked<RolesNow>; whole: Amounts }): VNode {
  const { roles = [], policy } = asked.value ?? {};
  const weightOf = ({ held, waiting }: RoleView) => dominant(held, whole).part + Math.sign(waiting);
  // Chosen by what they have and wait for, and shown in the order of the tree: nothing moves under the pointer.
  const chosen = new Set(roles.toSorted((a, b) => weightOf(b) - weightOf(a)).slice(0, ROLES_SHOWN));
  const note = roles.length > ROLES_SHOWN && `the busiest ${ROLES_SHOWN} of ${count(roles.length)}`;
  return html`<${Panel} title="Roles" note=${note} asked=${asked} side=${html`<a class="link" href="#/roles">Change</a>`}>
    ${policy && roles.length === 0 && html`<p class="empty">No role is set or in use.</p>`}
    ${
      roles.length > 0 &&
      html`<table>
        <thead><tr><th>Role</th><th colspan="2">Share of the cluster</th><th class="right wide">Run</th><th class="right">Wait</th></tr></thead>
        <tbody>
          ${roles
            .filter((role) => chosen.has(role))
            .map(
              (role) => html`<tr key=${role.role}>
              <td class="wraps role"><a href=${hrefOf('roles', '', { role: role.role })}>${role.role}</a></td>
              <${Share} role=${role} whole=${whole} policy=${policy} /><${Counts} role=${role} />
            </tr>`,
            )}
        </tbody>
      </table>`
    }
    ${policy && html`<footer>${roles.length > 0 && shareKey}<span>Policy: ${policyWords[policy.policy][0]} ${policyWords[policy.policy][1]}</span></footer>`}
  <//>`;
}
