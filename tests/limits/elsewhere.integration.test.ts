/** The same cases without root, and in a kernel of their own that has cgroups of version 2. */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'rolldown';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bootCommand, ensureKernel } from './kernel.ts';
import { outputOf } from './output-of.ts';

const NOBODY = 65534;
const RUN_MS = 600_000;
const PATIENCE_MS = 2 * RUN_MS;
const hasKernel = (await ensureKernel()) || process.env.CI === 'true';
/** A copy that every account may read, wherever the sources lie. */
let copy: string;

beforeAll(async () => {
  copy = mkdtempSync('/tmp/mesozoo-elsewhere-');
  const here = (path: string) => join(import.meta.dirname, path);
  // To strip types takes the other kernel longer than all cases. The scripts of the wrapper are looked for beside it.
  await build({
    input: here('run-cases.ts'),
    platform: 'node',
    output: { file: join(copy, 'cases.mjs') },
  });
  cpSync(here('../../runtime/agent/processes'), copy, { recursive: true });
  cpSync(here('version-2.sh'), join(copy, 'version-2.sh'));
  cpSync(process.execPath, join(copy, 'node'));
  execFileSync('chmod', ['-R', 'a+rX', copy]);
});
afterAll(() => rmSync(copy, { recursive: true, force: true }));

it.runIf(process.getuid?.() === 0)(
  'an agent without root says that it limits nothing, and leaves nothing all the same',
  async () => {
    const output = await outputOf([join(copy, 'node'), 'cases.mjs'], copy, RUN_MS, {
      uid: NOBODY,
      gid: NOBODY,
    });
    expect(output).toMatch(/^has: none; lacks: cgroups, limits.mem.*not writable/);
    expect(output).toContain(`all cases hold for uid ${NOBODY}`);
  },
  PATIENCE_MS,
);

it.runIf(hasKernel)(
  'version 2 holds for root, and for a user who was given a group',
  async () => {
    const output = await outputOf(
      await bootCommand(join(copy, 'version-2.sh'), copy),
      copy,
      RUN_MS,
    );
    for (const uid of [0, NOBODY]) expect(output).toContain(`all cases hold for uid ${uid}`);
    expect(
      output.match(/has: cgroups v2, limits.mem, limits.cpus, limits.processes;/g),
    ).toHaveLength(2);
    expect(output).toContain('groups left: 0');
  },
  PATIENCE_MS,
);
