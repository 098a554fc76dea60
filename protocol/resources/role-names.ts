/** Role names, as in Mesos: slash-separated components, each like a file name. */

/** The role of everything that names none. `*` is an alias for it. */
export const DEFAULT_ROLE = 'default';
const LENGTH_MAX = 128;
const DEPTH_MAX = 16;

/**
 * Returns a role's ancestors and the role itself: `a/b` gives `a`, `a/b`. An invalid name counts as
 * the default role.
 */
export function listRolePath(name: string): readonly string[] {
  const role = name === '*' || validateRoleName(name) !== undefined ? DEFAULT_ROLE : name;
  const components = role.split('/');
  return components.map((_, index) => components.slice(0, index + 1).join('/'));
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
  const components = name.split('/');
  if (components.length > DEPTH_MAX)
    return `a role must not be nested more than ${DEPTH_MAX} levels deep`;
  for (const component of components) {
    if (component === '') return 'a role name must not begin or end with "/", or contain "//"';
    if (component === '.' || component === '..') return 'a role component must not be "." or ".."';
    if (component.startsWith('-')) return 'a role component must not begin with "-"';
    if (component.includes('*')) return 'a role name must not contain "*"';
    if (/[\s\\\p{C}]/u.test(component))
      return 'a role name must not contain spaces, backslashes or control characters';
  }
  return undefined;
}
