/** Edits of roles and the policy, which are applied together after a confirmation. */
import type { VNode } from 'preact';
import type { PolicySetting, RoleView } from '../../../protocol/cluster/role-api.ts';
import { html } from '../../ui/html.ts';
import { ApiError, asApiError } from '../api/api-error.ts';
import { sendRequest } from '../api/connection.ts';
import { denyUnlessOperator } from '../api/permissions.ts';
import { Action } from '../components/action.ts';
import { formatMessage } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { policyLabels, type RolesState } from './shares.ts';

export const settingTitles = {
  weight: 'Weight',
  guarantee: 'Guarantee',
  maximum: 'Maximum',
  priority: 'Priority',
  tasksMax: 'Max tasks',
  tasksPerUserMax: 'Tasks per user',
  maximumPerUser: 'Maximum per user',
  timeoutSecondsDefault: 'Default time (s)',
  timeoutSecondsMax: 'Max time (s)',
  revocable: 'Revocable',
} as const;
export type Setting = keyof typeof settingTitles;

export function isQuotaSetting(setting: Setting): boolean {
  return setting === 'guarantee' || setting === 'maximum' || setting === 'maximumPerUser';
}

/** A value as the user typed it. An empty text or `none` unsets the setting. */
export interface Change {
  readonly role: string;
  readonly setting: Setting;
  readonly text: string;
}

export interface Edits {
  readonly changes: readonly Change[];
  readonly policy?: PolicySetting | undefined;
}

export function formatSetting(role: RoleView, setting: Setting): string {
  const value = role.settings[setting] ?? '';
  if (typeof value !== 'boolean') return String(value);
  return value ? 'yes' : 'no';
}

interface ConfirmationProps {
  readonly edits: Edits;
  readonly current: RolesState;
  /** Gets the outcome, or nothing if the edits were discarded. */
  readonly onClose: (outcome?: string) => void;
}

export function Confirmation({ edits, current, onClose }: ConfirmationProps): VNode {
  const { changes, policy } = edits;
  const apply = async () => {
    const request = toRequest(edits);
    const { notes } = await sendRequest('role.apply', request).catch((error) => {
      const { code, message, definite, field = '' } = asApiError(error);
      const [, index, setting] = /^roles\.(\d+)\.(\w+)/.exec(field) ?? [];
      if (index === undefined) throw error;
      const place = `${settingTitles[setting as Setting] ?? 'Name'} of ${request.roles[Number(index)]!.role}`;
      throw new ApiError({ code, definite, message: `${place}: ${formatMessage(message)}` });
    });
    onClose(['Applied.', ...notes.map((note) => `Note: ${note}.`)].join(' '));
  };
  return html`<${Panel} title="Apply these changes?" class="confirmation">
    <ul class="pad" aria-live="polite">
      ${changes.map((change) => html`<li>${describeChange(change, current)}</li>`)}
      ${policy && html`<li>Policy: ${formatPolicy(current.policy)} → ${formatPolicy(policy)}</li>`}
      ${(policy ?? current.policy).policy === 'capacity' && html`<li class="warning">Tasks of roles above their guarantee may be preempted.</li>`}
    </ul>
    <div class="buttons pad">
      <${Action} label="Apply" kind="main" run=${apply} denied=${denyUnlessOperator()} />
      <button class="button" onClick=${() => onClose()}>Discard</button>
    </div>
  <//>`;
}

export function Removal({ role, onClose }: { role: string } & Pick<ConfirmationProps, 'onClose'>) {
  const remove = async () => {
    await sendRequest('role.remove', { role });
    onClose(`Removed the settings of ${role}. It stays listed while tasks or subroles use it.`);
  };
  return html`<${Panel} title=${`Remove the role ${role}?`} class="confirmation">
    <p class="pad">Its weight, guarantee and limits are deleted. Its tasks and subroles remain.</p>
    <div class="buttons pad">
      <${Action} label="Yes, remove" kind="danger" run=${remove} />
      <button class="button" onClick=${() => onClose()}>Cancel</button>
    </div>
  <//>`;
}

function describeChange({ role, setting, text }: Change, { roles }: RolesState): string {
  const existing = roles.find((one) => one.role === role);
  const former = existing ? `${formatSetting(existing, setting) || 'none'} → ` : '';
  return `${role}: ${settingTitles[setting].toLowerCase()} ${former}${text.trim() || 'none'}`;
}

function formatPolicy({ policy, strict }: PolicySetting): string {
  return `${policyLabels[policy][0]}${strict ? ', strict' : ''}`;
}

/** Non-numeric text is passed through for the master to validate. */
function toRequest({ changes, policy }: Edits) {
  const valueFor = ({ setting, text: typed }: Change) => {
    const text = typed.trim();
    if (text === '' || text === 'none') return null;
    if (setting === 'revocable' && (text === 'yes' || text === 'no')) return text === 'yes';
    const isNumber = !isQuotaSetting(setting) && Number.isFinite(Number(text));
    return isNumber ? Number(text) : text;
  };
  const roles = Array.from(
    Map.groupBy(changes, ({ role }) => role),
    ([role, roleChanges]) => ({
      role,
      ...Object.fromEntries(roleChanges.map((one) => [one.setting, valueFor(one)])),
    }),
  );
  return { roles, policy };
}
