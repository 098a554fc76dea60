/** The steps for the list of grants. */

/** Releases 1.3 and 1.4 stored these permissions as `image-user`, each in a role that nobody uses. */
const PERMISSIONS_BY_ROLE = new Map([
  ['mesozoo-docker-as-root', 'docker'],
  ['mesozoo-route', 'route'],
  ['mesozoo-exceed-share', 'exceed-share'],
]);

/**
 * Any other `image-user` is the permission of release 1.2 to run as an image's user in a confined
 * container. It is dropped, because `docker` allows far more. Leaves invalid data invalid.
 */
export function upgradeGrants(stored: unknown): unknown {
  if (!Array.isArray(stored)) return stored;
  return stored.flatMap((grant) => {
    if (grant?.right !== 'image-user') return [grant];
    const right = PERMISSIONS_BY_ROLE.get(grant.role);
    return right === undefined ? [] : [{ to: grant.to, right }];
  });
}
