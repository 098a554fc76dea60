/** Role names, as in Mesos: slash-separated components, each like a file name. */

/** The role of everything that names none. `*` is an alias for it. */
export const DEFAULT_ROLE = 'default';
const LENGTH_MAX = 128;
const DEPTH_MAX = 16;

/**
 * Returns a role's ancestors and the role itself: `a/b` gives `a`, `a/b`. An invalid name counts as
 * the default role.
 */
export function listRolePath(queue: string): readonly string[] {
  const role = queue === '*' || validateRoleName(queue) !== undefined ? DEFAULT_ROLE : queue;
  const parts = role.split('/');
  return parts.map((_, index) => parts.slice(0, index + 1).join('/'));
}

/** Maps the alias `*` to the default role. */
export function normalizeRole(name: string): string {
  return name === '*' ? DEFAULT_ROLE : name;
}

/**
 * Returns an error message, or undefined if the name is valid. Callers must handle the alias `*`
 * first.
 */
export function validateRoleName(name: string): string | undefined {
  if (name === '') return 'a role name must not be empty';
  if (name.length > LENGTH_MAX)
    return `a role name must not have more than ${LENGTH_MAX} characters`;
  const parts = name.split('/');
  if (parts.length > DEPTH_MAX)
    return `a role must not be nested more than ${DEPTH_MAX} levels deep`;
  for (const part of parts) {
    if (part === '') return 'a role name must not begin or end with "/", or contain "//"';
    if (part === '.' || part === '..') return 'a role component must not be "." or ".."';
    if (part.startsWith('-')) return 'a role component must not begin with "-"';
    if (part.includes('*')) return 'a role name must not contain "*"';
    if (/[\s\\\p{C}]/u.test(part))
      return 'a role name must not contain spaces, backslashes or control characters';
  }
  return undefined;
}
