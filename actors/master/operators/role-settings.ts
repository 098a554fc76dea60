/** Converts role settings between API requests, the in-memory role tree and znode data. */

import {
  type PolicyName,
  type RoleSettingsUpdate,
  type RoleSettingsView,
  roleSettings,
} from '#protocol/cluster/role-api.ts';
import { formatQuota } from '#protocol/resources/role-quota.ts';
import { DEFAULT_SETTINGS, type RoleSettings } from '../scheduling/roles/role.ts';

/** Omitted fields keep their value, and null resets a field to its default. */
export function applyUpdate(before: RoleSettings, update: RoleSettingsUpdate): RoleSettings {
  const isGiven = ([, value]: readonly [string, unknown]) => value !== undefined;
  const changed = { ...before, ...Object.fromEntries(Object.entries(update).filter(isGiven)) };
  const left = Object.entries(changed).filter(([, value]) => value !== null);
  return { ...DEFAULT_SETTINGS, ...Object.fromEntries(left) };
}

export function toSettingsView({
  guarantee,
  maximum,
  maximumPerUser,
  ...plain
}: RoleSettings): RoleSettingsView {
  return {
    ...plain,
    ...(guarantee !== undefined && { guarantee: formatQuota(guarantee) }),
    ...(maximum !== undefined && { maximum: formatQuota(maximum) }),
    ...(maximumPerUser !== undefined && { maximumPerUser: formatQuota(maximumPerUser) }),
  };
}

/**
 * Returns the data of `/mesozoo/roles/<name>`. A znode that exists only for its children is empty.
 */
export function encodeSettings(settings: RoleSettings): string {
  return JSON.stringify(toSettingsView(settings));
}

/** Throws SyntaxError or ZodError for invalid data. */
export function decodeSettings(data: Uint8Array): RoleSettings {
  const update = roleSettings.parse(JSON.parse(new TextDecoder().decode(data)));
  return applyUpdate(DEFAULT_SETTINGS, update);
}

/** The policies that use each setting. Maxima and task limits apply under every policy. */
const policiesBySetting: Readonly<
  Partial<Record<keyof RoleSettingsUpdate, readonly PolicyName[]>>
> = {
  weight: ['drf', 'capacity'],
  guarantee: ['drf', 'capacity'],
  priority: ['capacity'],
};

/** Returns a warning for each given setting that the policy ignores. */
export function describeIgnored(policy: PolicyName, update: RoleSettingsUpdate): readonly string[] {
  const notes: string[] = [];
  for (const [name, policies] of Object.entries(policiesBySetting)) {
    if (policies.includes(policy) || (update[name as keyof RoleSettingsUpdate] ?? null) === null)
      continue;
    notes.push(
      `the current policy, ${policy}, ignores "${name}": it applies under ${policies.join(' and ')}`,
    );
  }
  return notes;
}
