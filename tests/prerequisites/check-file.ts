/** A Vitest set-up file: a test file whose prerequisites are missing fails with their remedy. */
import { relative, resolve } from 'node:path';
import { expect } from 'vitest';
import { addUnpackedProgramsToPath } from './debian.ts';
import { explainMissing } from './install.ts';
import { listPrerequisites } from './table.ts';

addUnpackedProgramsToPath();
const file = relative(resolve(import.meta.dirname, '../..'), expect.getState().testPath!);
for (const name of listPrerequisites(file)) {
  const remedy = explainMissing(name);
  if (remedy === undefined) continue;
  const tier = /\.(system|guest)\./.exec(file)?.[1] ?? 'workloads';
  throw new Error(
    `${file} needs ${name}: ${remedy}. "npm test -- ${tier} --install ${file}" installs packages.`,
  );
}
