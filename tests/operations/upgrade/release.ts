/** Builds packages of this checkout, also under other versions. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { buildArchives, getArchivesDirectory } from '#supervisor/install/archives.ts';

const run = promisify(execFile);

/** Resolves with the path of the cached package. */
export async function packCheckout(): Promise<string> {
  const archives = getArchivesDirectory('');
  return join(archives, (await buildArchives(archives)).package.digest);
}

/** `prelude` is JavaScript that each of the release's programs runs first, to inject faults. */
export async function buildRelease(file: string, version: string, prelude = ''): Promise<void> {
  const original = await packCheckout();
  const work = mkdtempSync(join(tmpdir(), 'mesozoo-release-'));
  const edit = (name: string, change: (text: string) => string) => {
    const path = join(work, 'package', name);
    writeFileSync(path, change(readFileSync(path, 'utf8')));
  };
  try {
    await run('tar', ['-xzf', original, '-C', work]);
    edit('package.json', (text) => JSON.stringify({ ...JSON.parse(text), version }));
    edit('cli/launcher/bundle-loader.cjs', (text) => `{${prelude}}\n${text}`);
    await run('tar', ['-I', 'gzip -1', '-cf', file, '-C', work, 'package']);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}
