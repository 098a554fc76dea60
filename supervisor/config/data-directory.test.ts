import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { assertNoSupervisor, lockForSupervisor } from '../children/orphans.ts';
import { readStartTime } from '../core/process-identity.ts';
import { DataDirectory } from './data-directory.ts';

let path: string;
beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), 'mesozoo-data-'));
});
afterEach(() => rmSync(path, { recursive: true }));

describe('the data directory', () => {
  it('creates a cluster of three coords, and reopens the same one', () => {
    const first = new DataDirectory(path).openCluster(undefined);
    expect(first).toMatchObject({ coords: [1, 2, 3], initializedCoords: [] });
    expect(new DataDirectory(path).openCluster(undefined)).toEqual(first);
    expect(new DataDirectory(path).openCluster(3)).toEqual(first);
  });

  it.each(['', '\0\0\0'])('has no processes if a power cut left %j of their file', (content) => {
    writeFileSync(join(path, 'processes.json'), content);
    expect(new DataDirectory(path).readProcesses()).toEqual({ children: [] });
  });

  it('records which coords are initialized', () => {
    const data = new DataDirectory(path);
    data.markInitialized(data.markInitialized(data.openCluster(5), [4, 2]), [2, 5]);
    expect(data.openCluster(undefined)).toMatchObject({
      coords: [1, 2, 3, 4, 5],
      initializedCoords: [2, 4, 5],
    });
  });

  it('rejects another number of coords, and names the remedy', () => {
    const data = new DataDirectory(path);
    data.openCluster(3);
    expect(() => data.openCluster(5)).toThrow(/3 coords, not 5.*--data/);
  });

  it('rejects a path that is not a directory', () => {
    const file = join(path, 'file');
    writeFileSync(file, '');
    expect(() => new DataDirectory(file).readProcesses()).toThrow(/file cannot be read .*--data/);
  });

  it.each([
    ['another format', '{"format":9,"version":"9.0.0"}', /mesozoo 9\.0\.0 in format 9.*--data/],
    ['no format', '{}', /an unknown program in format \?/],
    ['no JSON', 'xyz', /not valid JSON/],
    ['a cluster without an id', '{"format":3,"version":"0.1.0"}', /clusterId.*move .* away/],
  ])('rejects data with %s, and names the remedy', (what, content, message) => {
    writeFileSync(join(path, 'cluster.json'), content);
    expect(() => new DataDirectory(path).openCluster(undefined)).toThrow(
      expect.objectContaining({
        code: what.endsWith('format') ? 'UNSUPPORTED_FORMAT' : 'WRONG_DATA_DIRECTORY',
        message: expect.stringMatching(message) as string,
      }) as Error,
    );
    expect(readFileSync(join(path, 'cluster.json'), 'utf8')).toBe(content);
  });

  it('generates the secrets once, with an s_ prefix, readable only by the owner', () => {
    const secrets = new DataDirectory(path).loadSecrets();
    expect(new Set(Object.values(secrets)).size).toBe(5);
    for (const secret of Object.values(secrets)) expect(secret).toMatch(/^s_[0-9a-f]{36}$/);
    expect(statSync(join(path, 'secrets.json')).mode & 0o777).toBe(0o600);
    expect(new DataDirectory(path).loadSecrets()).toEqual(secrets);
  });

  it.runIf(process.platform === 'linux')(
    'can be locked by one supervisor, whose pid a second one reports',
    async () => {
      const data = new DataDirectory(path);
      const unlock = await lockForSupervisor(data);
      await expect(lockForSupervisor(data)).rejects.toThrow('in use by another process');
      const second = lockForSupervisor(data);
      const startedAt = readStartTime(process.pid) ?? '';
      data.recordProcesses({ supervisor: { pid: process.pid, startedAt }, children: [] });
      await expect(second).rejects.toThrow(`supervisor is process ${process.pid}`);
      unlock();
    },
  );

  it('is free again after its supervisor has exited', () => {
    const data = new DataDirectory(path);
    const startedAt = readStartTime(process.pid) ?? '';
    data.recordProcesses({ supervisor: { pid: process.pid, startedAt }, children: [] });
    expect(() => assertNoSupervisor(data)).toThrow(`process ${process.pid}`);
    data.recordProcesses({ supervisor: { pid: process.pid, startedAt: 'before' }, children: [] });
    expect(() => assertNoSupervisor(data)).not.toThrow();
  });
});
