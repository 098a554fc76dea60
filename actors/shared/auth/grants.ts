/** The stored form of the grants, which the leading master writes and the supervisors read. */
import { EVERYBODY, type Grant, grantsRecord } from '#protocol/auth/user-api.ts';

/**
 * How `docker` is stored. Release 1.2 would drop all grants if it found an unknown permission, but
 * operators need this one before they finalize an upgrade. That release keeps this form, gives it no
 * effect in any real role, and removes it with its user.
 */
const STORED_DOCKER = { right: 'image-user', role: 'mesozoo-docker-as-root' } as const;

export function toStored(grant: Grant): Grant {
  return grant.right === 'docker' ? { to: grant.to, ...STORED_DOCKER } : grant;
}

/** Throws for invalid data. */
export function parseGrants(stored: unknown): Grant[] {
  return grantsRecord.parse(stored).map((grant) => {
    const isDocker = grant.right === STORED_DOCKER.right && grant.role === STORED_DOCKER.role;
    return isDocker ? { to: grant.to, right: 'docker' } : grant;
  });
}

/** Returns the grants that apply to a user. */
export function filterGrants(grants: readonly Grant[], name: string, groups: readonly string[]) {
  const names = new Set([name, ...[EVERYBODY, ...groups].map((group) => `@${group}`)]);
  return grants.filter(({ to }) => names.has(to));
}
