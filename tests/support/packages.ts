/** Installs Debian packages that only tests need. */
import { getRootRunner, succeeds, which } from '../../supervisor/core/programs.ts';

/** Returns false if apt-get is missing, root access is unavailable, or the installation fails. */
export async function installPackages(
  packages: readonly string[],
  areInstalled: () => boolean,
  progress: (message: string) => void,
): Promise<boolean> {
  const apt = which('apt-get');
  const asRoot = apt === undefined ? undefined : getRootRunner();
  if (apt === undefined || asRoot === undefined) return false;
  progress(`Installing ${packages.join(', ')} (apt-get install)`);
  // Another set-up step may be installing, so wait for its lock.
  const options = ['-y', '--no-install-recommends', '-o', 'DPkg::Lock::Timeout=600'];
  const install = () => succeeds(...asRoot(apt, ['install', ...options, ...packages]));
  const installed =
    (await install()) || ((await succeeds(...asRoot(apt, ['update']))) && (await install()));
  return installed && areInstalled();
}
