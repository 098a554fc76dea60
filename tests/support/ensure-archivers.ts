/** For scripts: makes sure of the programs by which the tests of the fetcher make their archives. */
import { which } from '../../supervisor/nats/nats-server.ts';
import { installPackages } from './packages.ts';

const packages = ['bzip2', 'xz-utils', 'zip'];
const areInstalled = () => ['bzip2', 'xz', 'zip'].every((name) => which(name) !== undefined);

if (!areInstalled() && !(await installPackages(packages, areInstalled, console.log))) {
  console.error(`Install ${packages.join(', ')}.`);
  process.exitCode = 1;
}
