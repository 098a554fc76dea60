/** The stored form of the grants, which the leading master writes and the supervisors read. */
import { upgradeGrants } from '#formats/grants.ts';
import { EVERYBODY, type Grant, grantsRecord } from '#protocol/auth/user-api.ts';

/** Throws for invalid data. */
export function parseGrants(stored: unknown): Grant[] {
  return grantsRecord.parse(upgradeGrants(stored));
}

/** Returns the grants that apply to a user. */
export function filterGrants(grants: readonly Grant[], name: string, groups: readonly string[]) {
  const names = new Set([name, ...[EVERYBODY, ...groups].map((group) => `@${group}`)]);
  return grants.filter(({ to }) => names.has(to));
}
