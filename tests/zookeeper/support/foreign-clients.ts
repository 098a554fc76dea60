/** ZooKeeper's own clients in Java and C, and what people build on clients, from Debian's packages. */
import { existsSync } from 'node:fs';
import { which } from '../../../supervisor/nats/nats-server.ts';
import { installPackages } from '../../support/packages.ts';

/** Its manifest names what it needs; it shall log nothing. */
export const classPath = '/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-nop.jar';
/** Where Debian keeps what its C library is shown with: no user's PATH looks there. */
export const programsOfC = '/usr/lib/zookeeper/bin';
/** With ZooKeeper's client. */
export const curatorClassPath = `${classPath}:/usr/share/java/curator-recipes.jar`;
/** Debian's own, whatever else there is: kazoo and Patroni are installed for this one. */
export const python = '/usr/bin/python3';
const pythonPackages = '/usr/lib/python3/dist-packages';

const packages = [
  ...['default-jdk-headless', 'libzookeeper-java', 'zookeeper-bin'],
  ...['libcurator-recipes-java', 'python3-kazoo', 'patroni'],
];
const files = [
  ...[...curatorClassPath.split(':'), `${programsOfC}/cli_mt`],
  ...[`${pythonPackages}/kazoo`, `${pythonPackages}/patroni`],
];

function areInstalled(): boolean {
  return which('java') !== undefined && which('javac') !== undefined && files.every(existsSync);
}

/** False where they are not there and cannot be had; in CI that is an error. */
export async function ensureForeignClients(progress: (what: string) => void): Promise<boolean> {
  if (areInstalled() || (await installPackages(packages, areInstalled, progress))) return true;
  if (process.env.CI) throw new Error("CI is set, and ZooKeeper's own clients are not here.");
  return false;
}

/** Why tests with them are skipped here; undefined where they are not. In CI they never are. */
export const foreignClientsMissing =
  areInstalled() || process.env.CI
    ? undefined
    : "the tests of ZooKeeper's own clients are skipped: they are not here, and there is no right to install them " +
      `("sudo apt-get install ${packages.join(' ')}")`;
