/** What is wrong with an id or the name of a role, in the words that clients of Mesos know; undefined if nothing is. */
import { validateRoleName } from '../resources/role-names.ts';

export function idProblem(id: string): string | undefined {
  if (id === '') return 'ID must not be empty';
  if (id.length > 255) return 'ID must not be greater than 255 characters';
  if (id === '.' || id === '..') return `'${id}' is disallowed`;
  return /[/\\\p{Cc}]/u.test(id) ? `'${id}' contains invalid characters` : undefined;
}

/** Where we are stricter than Mesos, in our own words. */
export function roleNameProblem(role: string): string | undefined {
  if (role === '*') return undefined;
  if (role === '') return 'Role names cannot be the empty string';
  const cannot = (what: string) => `Role '${role}' cannot ${what}`;
  if (role.startsWith('/')) return cannot('start with a slash');
  if (role.endsWith('/')) return cannot('end with a slash');
  if (role.includes('//')) return cannot('contain two adjacent slashes');
  for (const part of role.split('/')) {
    const because = (why: string) => `Role component '${part}' is invalid because it ${why}`;
    if (['.', '..', '*'].includes(part)) return cannot(`include '${part}' as a component`);
    if (part.startsWith('-')) return because('starts with a dash');
    if (/[\s\x7f]/.test(part)) return because('contains backspace or whitespace');
  }
  return validateRoleName(role);
}
