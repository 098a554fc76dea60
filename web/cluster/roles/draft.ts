/** Changes of roles and policy that are being tried. They stand in the address: a preview can be sent to an operator. */
import type { PolicyName, PolicySetting, RoleView } from '../../../protocol/cluster/role-api.ts';
import { address, setQuery } from '../frame/address.ts';
import { policyWords } from './shares.ts';

/** Title, and option of `mesozoo role set`. */
export const settings = {
  weight: ['Weight', '--weight'],
  guarantee: ['Guarantee', '--guarantee'],
  maximum: ['Maximum', '--maximum'],
  priority: ['Priority', '--priority'],
  tasksMax: ['Tasks', '--tasks-max'],
  tasksPerUserMax: ['Each user', '--tasks-per-user-max'],
} as const;
export type Setting = keyof typeof settings;

/** As it was typed; empty takes a setting away. */
export interface Change {
  readonly role: string;
  readonly setting: Setting;
  readonly text: string;
}

export interface Draft {
  readonly changes: readonly Change[];
  readonly policy?: PolicySetting | undefined;
}

/** What is named `ROLE:SETTING` in the address is a change; `none` stands for nothing. */
export function presentDraft(): Draft {
  const { query } = address.value;
  const changes = Object.entries(query).flatMap(([name, text]) => {
    const [, role, setting] = /^(.+):(\w+)$/.exec(name) ?? [];
    if (role === undefined || !Object.hasOwn(settings, setting!)) return [];
    return [{ role, setting: setting as Setting, text: text === 'none' ? '' : text }];
  });
  const [policy = '', strict] = query.policy?.split(',') ?? [];
  const isPolicy = Object.hasOwn(policyWords, policy);
  return {
    changes,
    policy: isPolicy ? { policy: policy as PolicyName, strict: strict === 'strict' } : undefined,
  };
}

export function queryOf({ changes, policy }: Draft): Record<string, string | undefined> {
  return {
    ...Object.fromEntries(
      changes.map(({ role, setting, text }) => [`${role}:${setting}`, text || 'none']),
    ),
    ...(policy && { policy: policy.strict ? `${policy.policy},strict` : policy.policy }),
  };
}

export function textOf(role: RoleView | undefined, setting: Setting): string {
  const defaults: Partial<Record<Setting, number>> = { weight: 1, priority: 0 };
  return String(role?.settings[setting] ?? defaults[setting] ?? '');
}

/** What is as it is now is no change. */
export function change(role: RoleView, setting: Setting, typed: string): void {
  const text = typed.trim();
  setQuery({
    [`${role.role}:${setting}`]: text === textOf(role, setting) ? undefined : text || 'none',
  });
}

/** Of `role.preview` and `role.apply`. What is no number goes as it is: the master says what is wrong. */
export function requestOf({ changes, policy }: Draft): object {
  const valueFor = ({ setting, text }: Change) => {
    if (text === '') return null;
    const isNumber =
      setting !== 'guarantee' && setting !== 'maximum' && Number.isFinite(Number(text));
    return isNumber ? Number(text) : text;
  };
  const roles = Array.from(
    Map.groupBy(changes, ({ role }) => role),
    ([role, own]) => ({
      role,
      ...Object.fromEntries(own.map((one) => [one.setting, valueFor(one)])),
    }),
  );
  return { roles, policy };
}

export function commandsOf({ changes, policy }: Draft): string {
  const word = (text: string) =>
    /^[\w%=,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
  const lines = Array.from(
    Map.groupBy(changes, ({ role }) => role),
    ([role, own]) => {
      const options = own.map(
        ({ setting, text }) => `${settings[setting][1]} ${word(text || 'none')}`,
      );
      return `mesozoo role set ${word(role)} ${options.join(' ')}`;
    },
  );
  if (policy) lines.push(`mesozoo policy ${policy.policy}${policy.strict ? ' --strict' : ''}`);
  return lines.join('\n');
}
