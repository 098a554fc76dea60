/** The secrets of tasks (decision 50). No schemas here: the command line and every master load this file. */

/** Of a set of secrets on the masters' disks: all that the tree knows of their values. */
export const secretsIdForm = /^[0-9a-f]{32}$/;

/** A shorter value is found in other texts by chance. */
export const SECRET_RECOGNISED_LENGTH = 8;

/**
 * Names of variables, with commas between them, that are secrets wherever the environment is sent along. A task has it
 * for its own, so that what it submits keeps them.
 */
export const SECRET_NAMES_VARIABLE = 'MESOZOO_SECRETS';
