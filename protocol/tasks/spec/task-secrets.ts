/**
 * Constants for task secrets (docs/design/access.md#secrets-of-tasks). The CLI loads this file at
 * startup, so it must not import schemas.
 */

/**
 * The id of a set of secrets on the masters' disks. The tree stores only this id, never the values.
 */
export const secretsIdPattern = /^[0-9a-f]{32}$/;

/** Shorter secrets are not searched for in other variables, because they would match by chance. */
export const SECRET_RECOGNISED_LENGTH = 8;

/**
 * A comma-separated list of the variables that must be treated as secrets when the environment is
 * forwarded. It is set in tasks, so that the tasks they submit keep those values secret.
 */
export const SECRET_NAMES_VARIABLE = 'MESOZOO_SECRETS';

/** Marks the name of a secret of `mesozoo secret`, as in `PGPASSWORD=secret:shop/db-password`. */
export const SECRET_PREFIX = 'secret:';

/** A service's files in this directory of the sandbox are secrets, which a rollback keeps. */
export const SECRET_FILES_DIRECTORY = 'secrets';
