/** A Vitest set-up file: a test file whose prerequisites are missing fails with their remedy. */
import { tmpdir } from 'node:os';
import { relative, resolve } from 'node:path';
import { expect } from 'vitest';
import { isInMemory } from '#supervisor/config/memory-disks.ts';
import { addUnpackedProgramsToPath } from './debian.ts';
import { explainMissing } from './install.ts';
import { listPrerequisites } from './table.ts';

addUnpackedProgramsToPath();
// These tests start clusters in the default data directory, which must be on a disk.
if (isInMemory(tmpdir())) process.env.TMPDIR = '/var/tmp';
const file = relative(resolve(import.meta.dirname, '../..'), expect.getState().testPath!);
for (const name of listPrerequisites(file)) {
  const remedy = explainMissing(name);
  if (remedy === undefined) continue;
  const tier = file.includes('.system.') ? 'system' : 'release';
  throw new Error(
    `${file} needs ${name}: ${remedy}. "npm test -- ${tier} --install ${file}" installs packages.`,
  );
}
