/** Who gets how much, and what if: a changed value is a preview, until it is applied. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import type {
  PolicyName,
  PolicySetting,
  RoleReplies,
  RoleView,
} from '../../../protocol/cluster/role-api.ts';
import { classes, html } from '../../view/html.ts';
import { address, setQuery } from '../frame/address.ts';
import { useAsked } from '../link/use-asked.ts';
import { Panel } from '../parts/panel.ts';
import { SearchField } from '../parts/search.ts';
import {
  change,
  type Draft,
  presentDraft,
  queryOf,
  requestOf,
  type Setting,
  settings,
  textOf,
} from './draft.ts';
import { Preview } from './preview.ts';
import { Counts, policyWords, Share, shareKey, useRoles } from './shares.ts';

const SHOWN_MAX = 100;
/** With more there is a field to search them. */
const FEW = 12;

export function Roles(): VNode {
  const asked = useRoles();
  const whole =
    useAsked<Overview>('cluster.overview', {}, { everyMs: 10_000 }).value?.fill.total ?? {};
  const draft = presentDraft();
  const isDrafted = draft.changes.length > 0 || draft.policy !== undefined;
  const preview = useAsked<RoleReplies['preview']>(
    'role.preview',
    isDrafted ? requestOf(draft) : undefined,
    { everyMs: 5_000 },
  );
  const { q = '', role: marked } = address.value.query;
  useEffect(
    () => document.querySelector('tr.marked')?.scrollIntoView({ block: 'nearest' }),
    [marked, !asked.value],
  );
  if (asked.value === undefined) return html`<${Panel} title="Roles" asked=${asked} />`;
  const { policy, more } = asked.value;
  const all = withDrafted(asked.value.roles, draft);
  const found = all.filter(({ role }) => role.includes(q.trim()));
  const shown = found.filter(({ role }, at) => at < SHOWN_MAX || role === marked);
  const outlook =
    isDrafted && !preview.isStale && !preview.error ? preview.value?.roles : undefined;
  const row = (
    role: RoleView,
  ) => html`<tr key=${role.role} class=${classes({ marked: role.role === marked })}>
    <th scope="row" class="name" title=${role.role} style=${{ '--depth': q ? 0 : role.role.split('/').length - 1 }}>
      ${q ? role.role : role.role.split('/').at(-1)}
    </th>
    <${Share} role=${role} whole=${whole} policy=${policy} after=${outlook?.find((one) => one.role === role.role)?.after.settled} />
    <${Counts} role=${role} />
    ${(Object.keys(settings) as Setting[]).map((setting) => html`<${Field} role=${role} setting=${setting} draft=${draft} />`)}
  </tr>`;
  return html`<${Policy} present=${policy} chosen=${draft.policy ?? policy} />
    <div class="columns roles">
      <${Panel} title="Roles" note="change a value to see what would come of it" asked=${asked}
        side=${html`${all.length > FEW && html`<${SearchField} label="Find a role" />`}<${NewRole} />`}>
        ${all.length === 0 && html`<p class="empty">No role is set or in use. A task without one runs in “default”.</p>`}
        ${
          shown.length > 0 &&
          html`<table>
            <thead><tr>
              <th>Role</th><th colspan="2">Share now</th><th class="right wide">Run</th><th class="right">Wait</th>
              ${Object.values(settings).map(([title]) => html`<th class="setting">${title}</th>`)}
            </tr></thead>
            <tbody>${shown.map(row)}</tbody>
          </table>`
        }
        <footer>
          ${shareKey}<span><i class="key dashed"></i>after the change</span>
          ${(more || shown.length < found.length) && html`<span>There are more: <code>mesozoo role ls</code>, or search.</span>`}
        </footer>
      <//>
      <${Preview} draft=${draft} isDrafted=${isDrafted} asked=${preview} now=${asked.value} whole=${whole} />
    </div>`;
}

/** Roles that are only in the draft stand at their place in the tree too. */
function withDrafted(roles: readonly RoleView[], { changes }: Draft): readonly RoleView[] {
  const all = new Map(roles.map((one) => [one.role, one]));
  const unset = {
    isSet: false,
    settings: { weight: 1, priority: 0 },
    guaranteed: {},
    held: {},
    tasks: 0,
    waiting: 0,
  };
  for (const change of changes)
    for (
      let role = change.role;
      role !== '' && !all.has(role);
      role = role.replace(/\/?[^/]*$/, '')
    )
      all.set(role, { role, ...unset });
  const placeOf = ({ role }: RoleView) => role.replaceAll('/', '\0');
  return [...all.values()].sort((a, b) => (placeOf(a) < placeOf(b) ? -1 : 1));
}

function Policy({ present, chosen }: { present: PolicySetting; chosen: PolicySetting }): VNode {
  const choose = (policy: PolicySetting) => {
    const isPresent = policy.policy === present.policy && policy.strict === present.strict;
    setQuery(isPresent ? { policy: undefined } : queryOf({ changes: [], policy }));
  };
  return html`<section class="panel policy">
    <h2>Who is next</h2>
    <div class="switches" role="group" aria-label="Policy">
      ${(Object.keys(policyWords) as PolicyName[]).map(
        (
          policy,
        ) => html`<button aria-pressed=${policy === chosen.policy} onClick=${() => choose(policy === present.policy ? present : { policy, strict: false })}>
          ${policyWords[policy][0]}${policyWords[policy][1] && html`<small>${policyWords[policy][1]}</small>`}
        </button>`,
      )}
    </div>
    ${
      chosen.policy === 'fcfs' &&
      html`<label><input type="checkbox" checked=${chosen.strict} onChange=${() => choose({ policy: 'fcfs', strict: !chosen.strict })} />nobody passes the first</label>`
    }
    <small>${policyWords[chosen.policy][2]}</small>
  </section>`;
}

function Field({
  role,
  setting,
  draft,
}: {
  role: RoleView;
  setting: Setting;
  draft: Draft;
}): VNode {
  const drafted = draft.changes.find((one) => one.role === role.role && one.setting === setting);
  // What is being typed outlives the answers that come meanwhile.
  const [typed, setTyped] = useState<string>();
  const [title] = settings[setting];
  const text = drafted?.text ?? textOf(role, setting);
  const take = ({ target }: Event) => {
    const { value } = target as HTMLInputElement;
    if (value !== text) change(role, setting, value);
    setTyped(undefined);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === 'Enter') take(event);
    if (event.key === 'Escape') (event.target as HTMLInputElement).value = text;
  };
  const isBound = setting === 'guarantee' || setting === 'maximum';
  return html`<td class=${`setting ${isBound ? 'bound' : ''}`} data-title=${title}>
    <input
      class=${classes({ changed: drafted !== undefined })} aria-label=${`${title} of ${role.role}`} placeholder="–" spellcheck=${false}
      title=${isBound ? 'Such as cpus=4,mem=8G or 25%' : undefined} maxlength="200"
      value=${typed ?? text} onKeyDown=${onKeyDown}
      onInput=${({ target }: Event) => setTyped((target as HTMLInputElement).value)}
      onBlur=${take}
    />
  </td>`;
}

function NewRole(): VNode {
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    const role = String(new FormData(form).get('role')).trim();
    form.reset();
    if (role !== '') setQuery({ [`${role}:weight`]: '1', role });
  };
  return html`<form class="buttons" onSubmit=${onSubmit}>
    <input class="field" name="role" required aria-label="Name of a new role" placeholder="team/project" size="12" maxlength="200" />
    <button class="button">New role</button>
  </form>`;
}
