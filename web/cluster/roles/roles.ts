/** The Roles view: shares, role settings and the scheduling policy. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { PolicyName, PolicySetting, RoleView } from '../../../protocol/cluster/role-api.ts';
import { classes, html } from '../../ui/html.ts';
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
  const [notes, setNotes] = useState<readonly string[]>();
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
  const close = (newNotes?: readonly string[]) => {
    setEdits({ changes: [] });
    setNotes(newNotes);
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
  </tr>`;
  return html`<${Policy} current=${policy} selected=${edits.policy ?? policy} choose=${choosePolicy} />
    <div class="roles">
      <${Panel} title="Roles" note="write a guarantee or maximum as cpus=4,mem=8G, or as 25% of the parent role" result=${result}
        side=${html`${all.length > SEARCH_THRESHOLD && html`<${SearchField} label="Find a role" />`}<${NewRole} onEdit=${edit} />`}>
        ${all.length === 0 && html`<p class="empty">No roles are configured or in use. Tasks without a role run in “default”.</p>`}
        ${
          shown.length > 0 &&
          html`<table>
            <thead><tr>
              <th>Role</th><th colspan="2">Allocated share</th><th class="right wide-only">Running</th><th class="right">Waiting</th>
              ${Object.values(settingTitles).map((title) => html`<th class="setting">${title}</th>`)}
            </tr></thead>
            <tbody>${shown.map(row)}</tbody>
          </table>`
        }
        <footer>
          ${shareLegend}
          ${(more || shown.length < found.length) && html`<span>More roles exist: search, or run <code>mesozoo role ls</code>.</span>`}
        </footer>
      <//>
      ${isEdited && html`<${Confirmation} edits=${edits} current=${result.value} onClose=${close} />`}
      ${!isEdited && notes && html`<p class="panel pad confirmation" role="status">Applied.${notes.map((note) => ` Note: ${note}.`)}</p>`}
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

interface FieldProps {
  readonly role: RoleView;
  readonly setting: Setting;
  readonly edits: Edits;
  readonly onEdit: OnEdit;
}

function Field({ role, setting, edits, onEdit }: FieldProps): VNode {
  const edited = edits.changes.find((one) => one.role === role.role && one.setting === setting);
  // Local state, so that polling does not overwrite what the user is typing.
  const [typed, setTyped] = useState<string>();
  const title = settingTitles[setting];
  const text = edited?.text ?? formatSetting(role, setting);
  const commit = ({ target }: Event) => {
    const { value } = target as HTMLInputElement;
    if (value !== text)
      onEdit({ role: role.role, setting, text: value.trim() }, formatSetting(role, setting));
    setTyped(undefined);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === 'Enter') commit(event);
    if (event.key === 'Escape') (event.target as HTMLInputElement).value = text;
  };
  if (setting === 'revocable') {
    return html`<td class="setting" data-title=${title}>
      <select class=${classes({ changed: edited !== undefined })} aria-label=${`${title} of ${role.role}`}
        title="Whether its tasks may start on idle CPUs of other tasks; by default as in its parent" value=${text} onChange=${commit}>
        <option value="" disabled=${role.settings.revocable !== undefined}>–</option><option>yes</option><option>no</option>
      </select>
    </td>`;
  }
  const isQuota = isQuotaSetting(setting);
  return html`<td class=${`setting ${isQuota ? 'quota' : ''}`} data-title=${title}>
    <input
      class=${classes({ changed: edited !== undefined })} aria-label=${`${title} of ${role.role}`} placeholder="–" spellcheck=${false}
      title=${isQuota ? 'For example cpus=4,mem=8G or 25%' : undefined} maxlength="200"
      value=${typed ?? text} onKeyDown=${onKeyDown}
      onInput=${({ target }: Event) => setTyped((target as HTMLInputElement).value)}
      onBlur=${commit}
    />
  </td>`;
}

function NewRole({ onEdit }: { onEdit: OnEdit }): VNode {
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    const role = String(new FormData(form).get('role')).trim();
    form.reset();
    if (role === '') return;
    onEdit({ role, setting: 'weight', text: '1' });
    setQuery({ role });
  };
  return html`<form class="buttons" onSubmit=${onSubmit}>
    <input class="field" name="role" required aria-label="Name of a new role" placeholder="team/project" size="12" maxlength="200" />
    <button class="button">New role</button>
  </form>`;
}
