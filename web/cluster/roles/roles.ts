/** The Roles view: shares, role settings and the scheduling policy. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { PolicyName, PolicySetting, RoleView } from '../../../protocol/cluster/role-api.ts';
import { normalizeRole } from '../../../protocol/resources/role-names.ts';
import { classes, html } from '../../ui/html.ts';
import { hasPermission } from '../api/permissions.ts';
import { useRequest } from '../api/use-request.ts';
import { Panel } from '../components/panel.ts';
import { SearchField } from '../components/search.ts';
import { route, setQuery } from '../navigation/route.ts';
import {
  type Change,
  Confirmation,
  type Edits,
  formatSetting,
  isQuotaSetting,
  Removal,
  type Setting,
  settingTitles,
} from './changes.ts';
import { Counts, policyLabels, Share, shareLegend, useRoles } from './shares.ts';

const SHOWN_MAX = 100;
/** A search box appears above this number of roles. */
const SEARCH_THRESHOLD = 12;

/** Records a change, or withdraws it if its text is the current one. */
type OnEdit = (change: Change, currentText?: string) => void;

export function Roles(): VNode {
  const result = useRoles();
  const total =
    useRequest('cluster.overview', {}, { everyMs: 10_000 }).value?.resources.total ?? {};
  const [edits, setEdits] = useState<Edits>({ changes: [] });
  const [outcome, setOutcome] = useState<string>();
  const [removing, setRemoving] = useState<string>();
  const mayEdit = hasPermission('operate');
  const { q = '', role: highlighted } = route.value.query;
  useEffect(
    () => document.querySelector('tr.highlighted')?.scrollIntoView({ block: 'nearest' }),
    [highlighted, !result.value],
  );
  if (result.value === undefined) return html`<${Panel} title="Roles" result=${result} />`;
  const { roles: all, policy, more } = result.value;
  const found = all.filter(({ role }) => role.includes(q.trim()));
  const shown = found.filter(({ role }, at) => at < SHOWN_MAX || role === highlighted);
  const isEdited = edits.changes.length > 0 || edits.policy !== undefined;
  const edit: OnEdit = (change, currentText) => {
    const others = edits.changes.filter(
      ({ role, setting }) => role !== change.role || setting !== change.setting,
    );
    setEdits({ ...edits, changes: change.text === currentText ? others : [...others, change] });
  };
  const choosePolicy = (chosen: PolicySetting) => {
    const isCurrent = chosen.policy === policy.policy && chosen.strict === policy.strict;
    setEdits({ ...edits, policy: isCurrent ? undefined : chosen });
  };
  const close = (text?: string) => {
    if (removing === undefined) setEdits({ changes: [] });
    setRemoving(undefined);
    setOutcome(text);
  };
  const row = (
    role: RoleView,
  ) => html`<tr key=${role.role} class=${classes({ highlighted: role.role === highlighted })}>
    <th scope="row" class="name" title=${role.role} style=${{ '--depth': q ? 0 : role.role.split('/').length - 1 }}>
      ${q ? role.role : role.role.split('/').at(-1)}
    </th>
    <${Share} role=${role} total=${total} policy=${policy} />
    <${Counts} role=${role} />
    ${(Object.keys(settingTitles) as Setting[]).map((setting) => html`<${Field} role=${role} setting=${setting} edits=${edits} onEdit=${edit} />`)}
    ${mayEdit && html`<td class="remove">${role.isSet && html`<button class="link" aria-label=${`Remove ${role.role}`} onClick=${() => setRemoving(role.role)}>Remove</button>`}</td>`}
  </tr>`;
  return html`<${Policy} current=${policy} selected=${edits.policy ?? policy} choose=${choosePolicy} />
    <div class="roles">
      <${Panel} title="Roles" note=${mayEdit ? 'write a guarantee or maximum as cpus=4,mem=8G, or as 25% of the parent role' : 'only operators can change roles and the policy'} result=${result}
        side=${html`${all.length > SEARCH_THRESHOLD && html`<${SearchField} label="Find a role" />`}${mayEdit && html`<${NewRole} roles=${all} onEdit=${edit} />`}`}>
        ${all.length === 0 && html`<p class="empty">No roles are configured or in use. Tasks without a role run in “default”.</p>`}
        ${
          shown.length > 0 &&
          html`<table>
            <thead><tr>
              <th>Role</th><th colspan="2">Allocated share</th><th class="right wide-only">Running</th><th class="right">Waiting</th>
              ${Object.values(settingTitles).map((title) => html`<th class="setting">${title}</th>`)}
              ${mayEdit && html`<th class="remove"><span class="visually-hidden">More</span></th>`}
            </tr></thead>
            <tbody>${shown.map(row)}</tbody>
          </table>`
        }
        <footer>
          ${shareLegend}
          ${(more || shown.length < found.length) && html`<span>More roles exist: search, or run <code>mesozoo role ls</code>.</span>`}
        </footer>
      <//>
      ${removing && html`<${Removal} key=${removing} role=${removing} onClose=${close} />`}
      ${!removing && isEdited && html`<${Confirmation} edits=${edits} current=${result.value} onClose=${close} />`}
      ${!removing && !isEdited && outcome && html`<p class="panel pad confirmation" role="status">${outcome}</p>`}
    </div>`;
}

interface PolicyProps {
  readonly current: PolicySetting;
  readonly selected: PolicySetting;
  readonly choose: (policy: PolicySetting) => void;
}

function Policy({ current, selected, choose }: PolicyProps): VNode {
  return html`<section class="panel policy">
    <h2>Policy</h2>
    <div class="button-group" role="group" aria-label="Policy">
      ${(Object.keys(policyLabels) as PolicyName[]).map(
        (
          policy,
        ) => html`<button aria-pressed=${policy === selected.policy} disabled=${!hasPermission('operate')} onClick=${() => choose(policy === current.policy ? current : { policy, strict: false })}>
          ${policyLabels[policy][0]}${policyLabels[policy][1] && html`<small>${policyLabels[policy][1]}</small>`}
        </button>`,
      )}
    </div>
    ${
      selected.policy === 'fcfs' &&
      html`<label><input type="checkbox" checked=${selected.strict} disabled=${!hasPermission('operate')} onChange=${() => choose({ policy: 'fcfs', strict: !selected.strict })} />Strict order (no backfill)</label>`
    }
    <small>${policyLabels[selected.policy][2]}</small>
  </section>`;
}

interface FieldProps {
  readonly role: RoleView;
  readonly setting: Setting;
  readonly edits: Edits;
  readonly onEdit: OnEdit;
}

function Field({ role, setting, edits, onEdit }: FieldProps): VNode {
  const edited = edits.changes.find((one) => one.role === role.role && one.setting === setting);
  const title = settingTitles[setting];
  const current = formatSetting(role, setting);
  const text = edited?.text ?? current;
  const disabled = !hasPermission('operate');
  // Each key is recorded at once. If that waited for the focus to leave, Apply would move away
  // during the click on it.
  const record = (value: string) => onEdit({ role: role.role, setting, text: value }, current);
  const commit = ({ target }: Event) => record((target as HTMLInputElement).value);
  if (setting === 'revocable') {
    return html`<td class="setting" data-title=${title}>
      <select class=${classes({ changed: edited !== undefined })} aria-label=${`${title} of ${role.role}`}
        title="Whether its tasks may start on idle CPUs of other tasks; by default as in its parent" value=${text} disabled=${disabled} onChange=${commit}>
        <option value="" disabled=${role.settings.revocable !== undefined}>–</option><option>yes</option><option>no</option>
      </select>
    </td>`;
  }
  const isQuota = isQuotaSetting(setting);
  return html`<td class=${`setting ${isQuota ? 'quota' : ''}`} data-title=${title}>
    <input
      class=${classes({ changed: edited !== undefined })} aria-label=${`${title} of ${role.role}`} placeholder="–" spellcheck=${false}
      title=${isQuota ? 'For example cpus=4,mem=8G or 25%' : undefined} maxlength="200"
      value=${text} disabled=${disabled} onInput=${commit} onKeyDown=${({ key }: KeyboardEvent) => key === 'Escape' && record(current)}
    />
  </td>`;
}

function NewRole({ roles, onEdit }: { roles: readonly RoleView[]; onEdit: OnEdit }): VNode {
  const [refusal, setRefusal] = useState<string>();
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    const role = normalizeRole(String(new FormData(form).get('role')).trim());
    if (role === '') return;
    setQuery({ role });
    if (roles.some((one) => one.role === role))
      return setRefusal(`The role ${role} exists already.`);
    form.reset();
    onEdit({ role, setting: 'weight', text: '1' });
  };
  return html`<form class="buttons" onSubmit=${onSubmit} onInput=${() => setRefusal(undefined)}>
    ${refusal && html`<span class="failed" role="alert">${refusal}</span>`}
    <input class="field" name="role" required aria-label="Name of a new role" aria-invalid=${refusal !== undefined} placeholder="team/project" size="12" maxlength="200" />
    <button class="button">New role</button>
  </form>`;
}
