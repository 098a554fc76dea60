/** Runs the cases of cases.ts without root, and in a test kernel with cgroup v2. */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'rolldown';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { captureOutput } from './capture-output.ts';
import { bootCommand } from './kernel.ts';

const NOBODY = 65534;
const RUN_MS = 600_000;
const TEST_TIMEOUT_MS = 2 * RUN_MS;
/** A world-readable copy, since the sources may be inaccessible to other accounts. */
let copy: string;

beforeAll(async () => {
  copy = mkdtempSync('/tmp/mesozoo-elsewhere-');
  const here = (path: string) => join(import.meta.dirname, path);
  // Bundle first: type stripping in the test kernel takes longer than all cases. The wrapper's
  // scripts must be beside the bundle.
  await build({
    input: here('run-cases.ts'),
    platform: 'node',
    output: { file: join(copy, 'cases.mjs') },
  });
  cpSync(here('../../runtime/agent/wrapper'), copy, { recursive: true });
  cpSync(here('version-2.sh'), join(copy, 'version-2.sh'));
  cpSync(process.execPath, join(copy, 'node'));
  execFileSync('chmod', ['-R', 'a+rX', copy]);
});
afterAll(() => rmSync(copy, { recursive: true, force: true }));

it(
  'an agent without root reports that it enforces no limits, and still cleans up',
  async () => {
    const output = await captureOutput([join(copy, 'node'), 'cases.mjs'], copy, RUN_MS, {
      uid: NOBODY,
      gid: NOBODY,
    });
    expect(output).toMatch(/^has: none; lacks: cgroups, limits.mem.*not writable/);
    expect(output).toContain(`all cases hold for uid ${NOBODY}`);
  },
  TEST_TIMEOUT_MS,
);

it(
  'cgroup v2 works for root, and for a user with a delegated cgroup',
  async () => {
    const output = await captureOutput(
      await bootCommand(join(copy, 'version-2.sh'), copy),
      copy,
      RUN_MS,
    );
    for (const uid of [0, NOBODY]) expect(output).toContain(`all cases hold for uid ${uid}`);
    const limits = 'has: cgroups v2, limits.mem, limits.cpus, limits.processes';
    expect(output).toContain(`${limits}, limits.devices; lacks: none`);
    expect(output).toContain(`${limits}; lacks: limits.devices (with cgroup v2, only root can`);
    expect(output).toContain('groups left: 0');
  },
  TEST_TIMEOUT_MS,
);
