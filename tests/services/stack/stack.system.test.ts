import { chmodSync, copyFileSync, cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished, test } from 'vitest';
import { which } from '../../../supervisor/core/programs.ts';
import { findPostgresDirectory, UNPACKED_ROOT } from '../../prerequisites/debian.ts';
import { ensureStackPackages } from '../../support/python.ts';
import { runDrill } from './drill.ts';

test('the example stack loses no order and no job', async () => {
  // The services' account may have no access to the checkout, in which programs are unpacked.
  const programs = mkdtempSync(join(tmpdir(), 'mesozoo-programs-'));
  onTestFinished(() => rmSync(programs, { recursive: true }));
  chmodSync(programs, 0o755);
  copyFileSync(which('redis-server')!, join(programs, 'redis-server'));
  const postgres = findPostgresDirectory()!;
  if (postgres.startsWith(UNPACKED_ROOT))
    for (const path of ['usr/lib/postgresql', 'usr/share/postgresql'])
      cpSync(join(UNPACKED_ROOT, path), join(programs, path), { recursive: true });

  const PROGRAMS = `${programs}:${postgres.replace(UNPACKED_ROOT, programs)}:/usr/bin:/bin`;
  const PACKAGES = join(programs, 'packages');
  cpSync(await ensureStackPackages(), PACKAGES, { recursive: true });
  await runDrill('stack.yaml', { PROGRAMS, PACKAGES });
}, 1_800_000);
