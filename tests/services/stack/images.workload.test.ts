import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, onTestFinished, test } from 'vitest';
import { openDocker } from '../../prerequisites/docker.ts';
import { ensureStackPackages } from '../../support/python.ts';
import { runDrill } from './drill.ts';
import { EXAMPLE } from './example.ts';

const IMAGE = 'mesozoo-test/shop';

afterAll(await openDocker());

test('the example stack loses no order and no job in containers', async () => {
  // Any Debian 12 will do as the base, and this one exists also without a registry.
  const base = process.env.MESOZOO_NODE_IMAGE ?? 'node:26-bookworm-slim';
  const context = mkdtempSync(join(tmpdir(), 'mesozoo-image-'));
  onTestFinished(() => rmSync(context, { recursive: true }));
  cpSync(EXAMPLE, context, { recursive: true });
  cpSync(await ensureStackPackages(), join(context, 'packages'), { recursive: true });
  const build = ['build', '--quiet', '--network=host', `--build-arg=BASE=${base}`, '-t', IMAGE];
  await promisify(execFile)('docker', [...build, context]);
  await runDrill('images.yaml', { IMAGE });
}, 3_600_000);
