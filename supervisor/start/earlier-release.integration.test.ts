import fs, {
  cpSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { collectOptions, upgradeUnitArguments } from '#formats/host.ts';
import { LATEST_CLUSTER_VERSION, OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { createClusterRecord, DataDirectory } from '../config/data-directory.ts';
import { saveExternalNats } from '../config/external-nats.ts';
import { readSettingsFile } from '../config/settings.ts';
import { copyState, removeStateCopies } from '../config/state-copy.ts';
import { parseRegistry } from '../hosts/registry/store.ts';
import { hasOutdatedLink, writeReleaseLink } from '../install/release-links.ts';
import { migrateDirectory, needsMigration, readSavedSettings } from './earlier-release.ts';

const WRITES = ['copyFileSync', 'fsyncSync', 'mkdirSync', 'renameSync', 'writeFileSync'] as const;

/** Calls `beforeWrite` before each write of `act`, but not before its own. */
function interceptWrites(act: () => void, beforeWrite: () => void): void {
  let isNested = false;
  const spies = WRITES.map((name) => {
    const write = fs[name] as (...args: unknown[]) => undefined;
    return vi.spyOn(fs, name).mockImplementation((...args: unknown[]) => {
      if (isNested) return write(...args);
      isNested = true;
      try {
        beforeWrite();
        return write(...args);
      } finally {
        isNested = false;
      }
    });
  });
  syncBuiltinESMExports();
  try {
    act();
  } finally {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  }
}

const STATE = [
  'agent-1/state/agent',
  'coord-1/state/log-0000000001',
  'master-1/history.sqlite',
  'master-1/secrets/a',
  'secrets.json',
  'tls/key.pem',
];
const OTHER_FILES = ['agent-1/volumes/a/state/b', 'agent-1/sandboxes/a/stdout', 'logs/coord-1.log'];
const ignore = () => undefined;
const reporter = { line: ignore, success: ignore, progress: ignore, warn: ignore, error: ignore };

function createEmptyDirectory(): DataDirectory {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-earlier-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  return data;
}

function createDirectory(version: string): DataDirectory {
  const data = createEmptyDirectory();
  for (const name of [...STATE, ...OTHER_FILES]) {
    mkdirSync(dirname(data.resolve(name)), { recursive: true });
    writeFileSync(data.resolve(name), name);
  }
  data.write('cluster.json', { ...createClusterRecord([1]), version });
  const options = { attributes: 'rack:a', containerMounts: '/srv', anonymous: 'auto', link: false };
  data.write('host.json', { address: '10.0.0.2', joined: { options } });
  return data;
}

const settings = { address: '10.0.0.2', attributes: 'rack:a', anonymous: 'off' };
const listCopies = ({ path }: DataDirectory) => globSync(join(path, 'before-migration-*'));
const listFiles = (path: string) =>
  globSync('**', { cwd: path })
    .filter((name) => statSync(join(path, name)).isFile())
    .sort();
const migrate = (data: DataDirectory) => migrateDirectory(data, readSavedSettings(data), reporter);

test('a migration keeps a private copy of the state, saves the settings, and stamps the version', () => {
  const data = createDirectory('1.2.0');
  // A coord's directory may be a link to another disk.
  renameSync(data.resolve('coord-1'), data.resolve('disk'));
  symlinkSync('disk', data.resolve('coord-1'));
  migrate(data);
  const [copy] = listCopies(data) as [string];
  expect(listFiles(copy)).toEqual([...STATE, 'cluster.json', 'host.json'].sort());
  for (const name of STATE) expect(readFileSync(join(copy, name), 'utf8')).toBe(name);
  expect(statSync(copy).mode & 0o077).toBe(0);
  expect(new DataDirectory(copy).readCluster()!.version).toBe('1.2.0');
  expect([needsMigration(data), readSettingsFile(data)]).toEqual([false, settings]);
});

/** Checks what the next start makes of an interrupted migration. */
function expectCompletion(data: DataDirectory): void {
  if (needsMigration(data)) migrate(data);
  expect([needsMigration(data), readSettingsFile(data)]).toEqual([false, settings]);
  const copies = listCopies(data);
  expect(copies).not.toEqual([]);
  for (const path of [data.path, ...copies])
    for (const name of STATE) expect(readFileSync(join(path, name), 'utf8')).toBe(name);
  for (const copy of copies) expect(new DataDirectory(copy).readCluster()!.version).toBe('1.0.0');
}

test('the next start completes a migration that was killed at any write', () => {
  const data = createDirectory('1.0.0');
  const killed: DataDirectory[] = [];
  interceptWrites(
    () => migrate(data),
    () => {
      killed.push(createEmptyDirectory());
      cpSync(data.path, killed.at(-1)!.path, { recursive: true });
    },
  );
  expect(killed.length).toBeGreaterThan(STATE.length);
  for (const each of [...killed, data]) expectCompletion(each);
}, 300_000);

test('the next start completes a migration that met a full disk at any write', () => {
  let failing = 0;
  for (let hasFailed = true; hasFailed; failing++) {
    const data = createDirectory('1.0.0');
    let writes = 0;
    hasFailed = false;
    try {
      interceptWrites(
        () => migrate(data),
        () => {
          if (writes++ >= failing) throw Object.assign(new Error(), { code: 'ENOSPC' });
        },
      );
    } catch (error) {
      expect(error).toMatchObject({ code: 'DISK_FULL' });
      hasFailed = true;
    }
    expectCompletion(data);
  }
  expect(failing).toBeGreaterThan(STATE.length);
}, 300_000);

test('the copies can be removed, also those in the volumes of Docker Compose', () => {
  const data = createDirectory('1.2.0');
  migrate(data);
  copyState(data.resolve('agent-1'), ['state/**'], ignore);
  removeStateCopies(data.path);
  expect(listFiles(data.path)).toEqual(
    [...STATE, ...OTHER_FILES, 'cluster.json', 'host.json', 'settings.json'].sort(),
  );
});

test('without room for the copy, nothing changes', () => {
  const data = createDirectory('1.3.0');
  const { blocks, bsize } = statfsSync(data.path);
  truncateSync(data.resolve('master-1/history.sqlite'), blocks * bsize);
  const before = listFiles(data.path);
  expect(() => migrate(data)).toThrow(/MiB free, but the copy .* needs \d+ MiB/);
  expect([needsMigration(data), listFiles(data.path)]).toEqual([true, before]);
});

test('the previous release needs no migration, and has its settings only in their file', () => {
  const data = createDirectory(`${OLDEST_CLUSTER_VERSION}.0`);
  expect([needsMigration(data), readSavedSettings(data)]).toEqual([false, {}]);
});

test('release 1.2 remembered an external NATS server only with its login', () => {
  const data = createDirectory('1.2.0');
  saveExternalNats(data, { client: { url: 'nats://a:4222' } });
  expect(readSavedSettings(data).nats).toBe('nats://a:4222');
});

test("a unit's options override those of the join, and give no login to the settings", () => {
  const unit = 'up --no-link --log-level=warn --port-offset 100 --nats nats://u:p@a,nats://t@b';
  const enrollment = { joined: { options: { logLevel: 'debug', dnsPort: '0' } } };
  expect(
    collectOptions({ enrollment, natsUrl: undefined, unitArguments: unit.split(' ') }),
  ).toMatchObject({ logLevel: 'warn', dnsPort: '0', portOffset: '100', nats: 'nats://a,nats://b' });
});

test.each([
  'up --container-mounts /srv --isolation auto --anonymous auto',
  'up --container-mounts=/srv --isolation auto --anonymous=auto',
])('a unit starts with the old spellings in "%s"', (unit) => {
  expect(upgradeUnitArguments(unit.split(' ')).join(' ')).toMatch(
    /^up --isolation auto --anonymous.off$/,
  );
});

test.each([
  ['1.2', false, true],
  ['1.2', true, true],
  [OLDEST_CLUSTER_VERSION, false, true],
  [OLDEST_CLUSTER_VERSION, true, false],
  [LATEST_CLUSTER_VERSION, false, false],
])('a link to release %s, rolled back: %s, is outdated: %s', (minor, isRolledBack, expected) => {
  const data = createDirectory('1.2.0');
  const root = data.resolve('releases/digest');
  mkdirSync(root, { recursive: true });
  writeFileSync(join(root, 'package.json'), JSON.stringify({ version: `${minor}.0` }));
  writeReleaseLink(data, 'current', root);
  if (isRolledBack) writeReleaseLink(data, 'previous', root);
  expect(hasOutdatedLink(data)).toBe(expected);
});

test('an open upgrade to an earlier release is closed, and one to this release is kept', () => {
  const createUpgrade = (minor: string, clusterVersion: string) => {
    const release = { version: `${minor}.0`, digest: 'a'.repeat(64) };
    const order = { id: 'a', hosts: ['first'], action: { type: 'upgrade', release }, timeoutMs: 1 };
    return { state: 'upgrading', target: release, clusterVersion, order, reports: {} };
  };
  const read = (rollout: object) => parseRegistry(JSON.stringify({ rollout }), 0).rollout;
  expect(read(createUpgrade('1.3', '1.2.0'))).toEqual({ state: 'idle', reports: {} });
  const current = createUpgrade(LATEST_CLUSTER_VERSION, `${OLDEST_CLUSTER_VERSION}.0`);
  expect(read(current)).toEqual(current);
});
