/** Settings of a role between those who give them, the tree of roles, and the tree of znodes. */

import {
  type GivenRoleSettings,
  type PolicyName,
  type RoleSettingsView,
  roleSettings,
} from '../../../protocol/cluster/role-api.ts';
import { boundText } from '../../../protocol/cluster/role-bounds.ts';
import { DEFAULT_SETTINGS, type RoleSettings } from '../scheduling/roles/role.ts';

/** What is not given stays, and what is null goes back to the default. */
export function changedBy(before: RoleSettings, given: GivenRoleSettings): RoleSettings {
  const isGiven = ([, value]: readonly [string, unknown]) => value !== undefined;
  const changed = { ...before, ...Object.fromEntries(Object.entries(given).filter(isGiven)) };
  const left = Object.entries(changed).filter(([, value]) => value !== null);
  return { ...DEFAULT_SETTINGS, ...Object.fromEntries(left) };
}

export function viewOf({ guarantee, maximum, ...plain }: RoleSettings): RoleSettingsView {
  return {
    ...plain,
    ...(guarantee !== undefined && { guarantee: boundText(guarantee) }),
    ...(maximum !== undefined && { maximum: boundText(maximum) }),
  };
}

/** Data of `/mesozoo/roles/<name>`; empty for one that is there for those below it alone. */
export function encodeSettings(settings: RoleSettings): string {
  return JSON.stringify(viewOf(settings));
}

/** Throws SyntaxError or ZodError for data that no master has written. */
export function decodeSettings(data: Uint8Array): RoleSettings {
  const given = roleSettings.parse(JSON.parse(new TextDecoder().decode(data)));
  return changedBy(DEFAULT_SETTINGS, given);
}

/** Who looks at what; maxima and bounds on tasks hold under every policy. */
const lookedAtBy: Readonly<Partial<Record<keyof GivenRoleSettings, readonly PolicyName[]>>> = {
  weight: ['drf', 'capacity'],
  guarantee: ['drf', 'capacity'],
  priority: ['capacity'],
};

/** What has no effect as long as the policy stays, in words. */
export function ignoredBy(policy: PolicyName, given: GivenRoleSettings): readonly string[] {
  const notes: string[] = [];
  for (const [name, policies] of Object.entries(lookedAtBy)) {
    if (policies.includes(policy) || (given[name as keyof GivenRoleSettings] ?? null) === null)
      continue;
    notes.push(
      `the present policy, ${policy}, does not look at "${name}": it counts under ${policies.join(' and ')}`,
    );
  }
  return notes;
}
