/**
 * Validates IDs and role names. Each function returns Mesos' error text, or undefined if the name
 * is valid.
 */
import { validateRoleName } from '../resources/role-names.ts';

export function validateMesosId(id: string): string | undefined {
  if (id === '') return 'ID must not be empty';
  if (id.length > 255) return 'ID must not be greater than 255 characters';
  if (id === '.' || id === '..') return `'${id}' is disallowed`;
  return /[/\\\p{Cc}]/u.test(id) ? `'${id}' contains invalid characters` : undefined;
}

/** Applies Mesos' rules first, then mesozoo's stricter rules, which have their own error texts. */
export function validateMesosRoleName(role: string): string | undefined {
  if (role === '*') return undefined;
  if (role === '') return 'Role names cannot be the empty string';
  const cannot = (rule: string) => `Role '${role}' cannot ${rule}`;
  if (role.startsWith('/')) return cannot('start with a slash');
  if (role.endsWith('/')) return cannot('end with a slash');
  if (role.includes('//')) return cannot('contain two adjacent slashes');
  for (const part of role.split('/')) {
    const because = (reason: string) => `Role component '${part}' is invalid because it ${reason}`;
    if (['.', '..', '*'].includes(part)) return cannot(`include '${part}' as a component`);
    if (part.startsWith('-')) return because('starts with a dash');
    if (/[\s\x7f]/.test(part)) return because('contains backspace or whitespace');
  }
  return validateRoleName(role);
}
