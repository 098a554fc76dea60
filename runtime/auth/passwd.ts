/**
 * The one way to ask the name service for an account. `getent passwd KEY` takes "1000", "+5" and
 * " 5" for uids, and `id` and `setpriv` try both meanings, so we call getpwnam(3) or getpwuid(3).
 */
import type { AccountName } from '#protocol/auth/accounts.ts';

/** The exit status of a lookup that has found nothing, as for getent. */
export const NOT_FOUND_STATUS = 2;

/** Returns Perl's arguments for a lookup that prints a line of passwd(5), without the password. */
export function buildLookupArgs(key: AccountName | number): string[] {
  const call = typeof key === 'number' ? 'getpwuid' : 'getpwnam';
  const script = `@e = ${call} shift or exit ${NOT_FOUND_STATUS}; print "$e[0]::$e[2]:$e[3]:::$e[8]\\n"`;
  return ['-e', script, '--', String(key)];
}
