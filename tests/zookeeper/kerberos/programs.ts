/** Installs MIT's KDC, and the GSS-API library that a coord needs, from Debian packages. */
import { which } from '../../../supervisor/core/programs.ts';
import { installPackages } from '../../support/packages.ts';

/** The KDC package depends on the library. */
const packages = ['krb5-kdc', 'krb5-admin-server'];
const programs = ['kdb5_util', 'kadmin.local', 'krb5kdc'];

const areInstalled = () => programs.every((program) => which(program) !== undefined);

/** Returns false if Kerberos is missing and cannot be installed. In CI, throws instead. */
export async function ensureKerberos(progress: (message: string) => void): Promise<boolean> {
  if (areInstalled() || (await installPackages(packages, areInstalled, progress))) return true;
  if (process.env.CI) throw new Error('Kerberos is required in CI, but could not be installed.');
  return false;
}

/**
 * The reason for skipping the Kerberos tests, or undefined if they can run. They are never skipped
 * in CI.
 */
export const kerberosMissing =
  areInstalled() || process.env.CI
    ? undefined
    : 'skipping the Kerberos tests: Kerberos is not installed, and installing it needs root ' +
      `("sudo apt-get install ${packages.join(' ')}")`;
