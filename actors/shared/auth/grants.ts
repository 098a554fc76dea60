/** The stored form of the grants, which the leading master writes and the supervisors read. */
import { EVERYBODY, type Grant, grantsRecord, type Permission } from '#protocol/auth/user-api.ts';

/**
 * The permissions that are stored as `image-user` in a role that nobody uses. The release before
 * each of them would drop all grants if it found an unknown permission, but operators need them
 * before they finalize an upgrade. That release keeps this form, gives it no effect in any real
 * role, and removes it with its user.
 */
const STORED_AS_ROLES = new Map<Permission, string>([
  ['docker', 'mesozoo-docker-as-root'],
  ['route', 'mesozoo-route'],
  ['exceed-share', 'mesozoo-exceed-share'],
]);

export function toStored(grant: Grant): Grant {
  const role = STORED_AS_ROLES.get(grant.right);
  return role === undefined ? grant : { to: grant.to, right: 'image-user', role };
}

/** Throws for invalid data. */
export function parseGrants(stored: unknown): Grant[] {
  return grantsRecord.parse(stored).map((grant) => {
    for (const [right, role] of STORED_AS_ROLES)
      if (grant.right === 'image-user' && grant.role === role) return { to: grant.to, right };
    return grant;
  });
}

/** Returns the grants that apply to a user. */
export function filterGrants(grants: readonly Grant[], name: string, groups: readonly string[]) {
  const names = new Set([name, ...[EVERYBODY, ...groups].map((group) => `@${group}`)]);
  return grants.filter(({ to }) => names.has(to));
}
