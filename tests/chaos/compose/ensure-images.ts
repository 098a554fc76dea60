/**
 * A set-up step of `npm test`: installs what the container tests need, and fills Docker's build cache
 * with the image's npm packages.
 */
import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { ensurePrograms } from '../../executors/programs.ts';
import { ensureContainers } from './availability.ts';

await ensurePrograms();
const { missing } = ensureContainers();
if (missing === undefined) {
  const stage = ['--file=infra/Dockerfile', '--target=dependencies', '--output=type=cacheonly'];
  execFileSync('docker', ['buildx', 'build', '--quiet', ...stage, '.'], {
    cwd: resolve(import.meta.dirname, '../../..'),
    stdio: 'inherit',
  });
} else console.log(`Skipping the container tests: ${missing}.`);
