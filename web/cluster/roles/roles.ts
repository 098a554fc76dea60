/**
 * The Roles view: shares, role settings and the scheduling policy. Edits are previewed until they
 * are applied.
 */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Overview } from '../../../protocol/cluster/overview-api.ts';
import type {
  PolicyName,
  PolicySetting,
  RoleReplies,
  RoleView,
} from '../../../protocol/cluster/role-api.ts';
import { classes, html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { Panel } from '../components/panel.ts';
import { SearchField } from '../components/search.ts';
import { route, setQuery } from '../navigation/route.ts';
import {
  change,
  type Draft,
  formatSetting,
  isQuotaSetting,
  readDraft,
  type Setting,
  settings,
  toRequest,
  toRouteQuery,
} from './draft.ts';
import { Preview } from './preview.ts';
import { Counts, policyLabels, Share, shareLegend, useRoles } from './shares.ts';

const SHOWN_MAX = 100;
/** A search box appears above this number of roles. */
const SEARCH_THRESHOLD = 12;

export function Roles(): VNode {
  const result = useRoles();
  const total =
    useRequest<Overview>('cluster.overview', {}, { everyMs: 10_000 }).value?.resources.total ?? {};
  const draft = readDraft();
  const isDrafted = draft.changes.length > 0 || draft.policy !== undefined;
  const preview = useRequest<RoleReplies['preview']>(
    'role.preview',
    isDrafted ? toRequest(draft) : undefined,
    { everyMs: 5_000 },
  );
  const { q = '', role: highlighted } = route.value.query;
  useEffect(
    () => document.querySelector('tr.highlighted')?.scrollIntoView({ block: 'nearest' }),
    [highlighted, !result.value],
  );
  if (result.value === undefined) return html`<${Panel} title="Roles" result=${result} />`;
  const { policy, more } = result.value;
  const all = withDrafted(result.value.roles, draft);
  const found = all.filter(({ role }) => role.includes(q.trim()));
  const shown = found.filter(({ role }, at) => at < SHOWN_MAX || role === highlighted);
  const estimates =
    isDrafted && !preview.isStale && !preview.error ? preview.value?.roles : undefined;
  const row = (
    role: RoleView,
  ) => html`<tr key=${role.role} class=${classes({ highlighted: role.role === highlighted })}>
    <th scope="row" class="name" title=${role.role} style=${{ '--depth': q ? 0 : role.role.split('/').length - 1 }}>
      ${q ? role.role : role.role.split('/').at(-1)}
    </th>
    <${Share} role=${role} total=${total} policy=${policy} after=${estimates?.find((one) => one.role === role.role)?.after.settled} />
    <${Counts} role=${role} />
    ${(Object.keys(settings) as Setting[]).map((setting) => html`<${Field} role=${role} setting=${setting} draft=${draft} />`)}
  </tr>`;
  return html`<${Policy} current=${policy} selected=${draft.policy ?? policy} />
    <div class="columns roles">
      <${Panel} title="Roles" note="edit a value to preview its effect" result=${result}
        side=${html`${all.length > SEARCH_THRESHOLD && html`<${SearchField} label="Find a role" />`}<${NewRole} />`}>
        ${all.length === 0 && html`<p class="empty">No roles are configured or in use. Tasks without a role run in “default”.</p>`}
        ${
          shown.length > 0 &&
          html`<table>
            <thead><tr>
              <th>Role</th><th colspan="2">Allocated share</th><th class="right wide-only">Running</th><th class="right">Waiting</th>
              ${Object.values(settings).map(([title]) => html`<th class="setting">${title}</th>`)}
            </tr></thead>
            <tbody>${shown.map(row)}</tbody>
          </table>`
        }
        <footer>
          ${shareLegend}<span><i class="legend-key dashed"></i>after the change</span>
          ${(more || shown.length < found.length) && html`<span>More roles exist: search, or run <code>mesozoo role ls</code>.</span>`}
        </footer>
      <//>
      <${Preview} draft=${draft} isDrafted=${isDrafted} result=${preview} currentRoles=${result.value} total=${total} />
    </div>`;
}

/** Adds the roles that exist only in the draft, in tree order. */
function withDrafted(roles: readonly RoleView[], { changes }: Draft): readonly RoleView[] {
  const all = new Map(roles.map((one) => [one.role, one]));
  const unset = {
    isSet: false,
    settings: { weight: 1, priority: 0 },
    guaranteed: {},
    allocated: {},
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
  const toSortKey = ({ role }: RoleView) => role.replaceAll('/', '\0');
  return [...all.values()].sort((a, b) => (toSortKey(a) < toSortKey(b) ? -1 : 1));
}

function Policy({ current, selected }: { current: PolicySetting; selected: PolicySetting }): VNode {
  const choose = (policy: PolicySetting) => {
    const isCurrent = policy.policy === current.policy && policy.strict === current.strict;
    setQuery(isCurrent ? { policy: undefined } : toRouteQuery({ changes: [], policy }));
  };
  return html`<section class="panel policy">
    <h2>Policy</h2>
    <div class="button-group" role="group" aria-label="Policy">
      ${(Object.keys(policyLabels) as PolicyName[]).map(
        (
          policy,
        ) => html`<button aria-pressed=${policy === selected.policy} onClick=${() => choose(policy === current.policy ? current : { policy, strict: false })}>
          ${policyLabels[policy][0]}${policyLabels[policy][1] && html`<small>${policyLabels[policy][1]}</small>`}
        </button>`,
      )}
    </div>
    ${
      selected.policy === 'fcfs' &&
      html`<label><input type="checkbox" checked=${selected.strict} onChange=${() => choose({ policy: 'fcfs', strict: !selected.strict })} />Strict order (no backfill)</label>`
    }
    <small>${policyLabels[selected.policy][2]}</small>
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
  // Local state, so that polling does not overwrite what the user is typing.
  const [typed, setTyped] = useState<string>();
  const [title] = settings[setting];
  const text = drafted?.text ?? formatSetting(role, setting);
  const commit = ({ target }: Event) => {
    const { value } = target as HTMLInputElement;
    if (value !== text) change(role, setting, value);
    setTyped(undefined);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === 'Enter') commit(event);
    if (event.key === 'Escape') (event.target as HTMLInputElement).value = text;
  };
  if (setting === 'revocable') {
    const choose = ({ target }: Event) =>
      change(role, setting, (target as HTMLSelectElement).value);
    return html`<td class="setting" data-title=${title}>
      <select class=${classes({ changed: drafted !== undefined })} aria-label=${`${title} of ${role.role}`}
        title="Whether its tasks may start on idle CPUs of other tasks; by default as in its parent" value=${text} onChange=${choose}>
        <option value="" disabled=${role.settings.revocable !== undefined}>–</option><option>yes</option><option>no</option>
      </select>
    </td>`;
  }
  const isQuota = isQuotaSetting(setting);
  return html`<td class=${`setting ${isQuota ? 'quota' : ''}`} data-title=${title}>
    <input
      class=${classes({ changed: drafted !== undefined })} aria-label=${`${title} of ${role.role}`} placeholder="–" spellcheck=${false}
      title=${isQuota ? 'For example cpus=4,mem=8G or 25%' : undefined} maxlength="200"
      value=${typed ?? text} onKeyDown=${onKeyDown}
      onInput=${({ target }: Event) => setTyped((target as HTMLInputElement).value)}
      onBlur=${commit}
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
