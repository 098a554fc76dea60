/**
 * Unapplied changes to roles and the policy. They are stored in the URL, so a preview can be sent
 * to an operator.
 */

import type { PolicyName, PolicySetting, RoleView } from '../../../protocol/cluster/role-api.ts';
import { quoteShellWordIfNeeded } from '../../../protocol/core/shell-quote.ts';
import { route, setQuery } from '../navigation/route.ts';
import { policyLabels } from './shares.ts';

/** For each setting: its column title and its option of `mesozoo role set`. */
export const settings = {
  weight: ['Weight', '--weight'],
  guarantee: ['Guarantee', '--guarantee'],
  maximum: ['Maximum', '--maximum'],
  priority: ['Priority', '--priority'],
  tasksMax: ['Max tasks', '--tasks-max'],
  tasksPerUserMax: ['Tasks per user', '--tasks-per-user-max'],
  maximumPerUser: ['Maximum per user', '--maximum-per-user'],
  timeoutSecondsDefault: ['Default time (s)', '--timeout-default'],
  timeoutSecondsMax: ['Max time (s)', '--timeout-max'],
  revocable: ['Revocable', '--revocable'],
} as const;
export type Setting = keyof typeof settings;

export function isQuotaSetting(setting: Setting): boolean {
  return setting === 'guarantee' || setting === 'maximum' || setting === 'maximumPerUser';
}

/** A value as the user typed it. An empty text unsets the setting. */
export interface Change {
  readonly role: string;
  readonly setting: Setting;
  readonly text: string;
}

export interface Draft {
  readonly changes: readonly Change[];
  readonly policy?: PolicySetting | undefined;
}

/**
 * Reads the draft from the route: each `ROLE:SETTING` parameter is a change, and `none` means
 * unset.
 */
export function readDraft(): Draft {
  const { query } = route.value;
  const changes = Object.entries(query).flatMap(([name, text]) => {
    const [, role, setting] = /^(.+):(\w+)$/.exec(name) ?? [];
    if (role === undefined || !Object.hasOwn(settings, setting!)) return [];
    return [{ role, setting: setting as Setting, text: text === 'none' ? '' : text }];
  });
  const [policy = '', strict] = query.policy?.split(',') ?? [];
  const isPolicy = Object.hasOwn(policyLabels, policy);
  return {
    changes,
    policy: isPolicy ? { policy: policy as PolicyName, strict: strict === 'strict' } : undefined,
  };
}

export function toRouteQuery({ changes, policy }: Draft): Record<string, string | undefined> {
  return {
    ...Object.fromEntries(
      changes.map(({ role, setting, text }) => [`${role}:${setting}`, text || 'none']),
    ),
    ...(policy && { policy: policy.strict ? `${policy.policy},strict` : policy.policy }),
  };
}

export function formatSetting(role: RoleView | undefined, setting: Setting): string {
  const defaults: Partial<Record<Setting, number>> = { weight: 1, priority: 0 };
  const value = role?.settings[setting] ?? defaults[setting] ?? '';
  if (typeof value !== 'boolean') return String(value);
  return value ? 'yes' : 'no';
}

/** Records a change in the draft, or removes it if the text equals the current value. */
export function change(role: RoleView, setting: Setting, typed: string): void {
  const text = typed.trim();
  setQuery({
    [`${role.role}:${setting}`]: text === formatSetting(role, setting) ? undefined : text || 'none',
  });
}

/**
 * Builds the body of `role.preview` and `role.apply`. Non-numeric text is passed through for the
 * master to validate.
 */
export function toRequest({ changes, policy }: Draft): object {
  const valueFor = ({ setting, text }: Change) => {
    if (text === '') return null;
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

function toOption({ setting, text }: Change): string {
  if (setting === 'revocable') return text === 'yes' ? '--revocable' : '--no-revocable';
  return `${settings[setting][1]} ${quoteShellWordIfNeeded(text || 'none')}`;
}

export function toCommands({ changes, policy }: Draft): string {
  const lines = Array.from(
    Map.groupBy(changes, ({ role }) => role),
    ([role, roleChanges]) => {
      const options = roleChanges.map(toOption);
      return `mesozoo role set ${quoteShellWordIfNeeded(role)} ${options.join(' ')}`;
    },
  );
  if (policy) lines.push(`mesozoo policy ${policy.policy}${policy.strict ? ' --strict' : ''}`);
  return lines.join('\n');
}
