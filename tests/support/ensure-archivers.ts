/** A set-up step of `npm test`: installs the archivers that the fetcher's tests use. */
import { which } from '../../supervisor/core/programs.ts';
import { installPackages } from './packages.ts';

const packages = ['bzip2', 'xz-utils', 'zip'];
const areInstalled = () => ['bzip2', 'xz', 'zip'].every((name) => which(name) !== undefined);

if (!areInstalled() && !(await installPackages(packages, areInstalled, console.log))) {
  console.error(`Install ${packages.join(', ')}.`);
  process.exitCode = 1;
}
