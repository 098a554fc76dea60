import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DataDirectory } from './data-directory.ts';

it.runIf(process.getuid?.() === 0)(
  "root's data directory is traversable but not readable for tasks of other users",
  () => {
    const path = mkdtempSync(join(tmpdir(), 'mesozoo-data-'));
    onTestFinished(() => rmSync(path, { recursive: true }));
    new DataDirectory(path).openCluster(undefined);
    new DataDirectory(path).loadSecrets();
    const mode = (name: string) => statSync(join(path, name)).mode & 0o777;
    expect(mode('') & 0o077).toBe(0o011);
    expect(['logs', 'cluster.json', 'secrets.json'].map((name) => mode(name) & 0o077)).toEqual([
      0, 0, 0,
    ]);
  },
);
