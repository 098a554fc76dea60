import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { systemAcl } from '#actors/client/system-acl.ts';
import { encodeRecords } from '#actors/coord/log/records.ts';
import { segmentName, toDisk } from '#actors/coord/log/segments.ts';
import type { LogRecord } from '#actors/coord/paxos/model/contract.ts';
import { encodeEntry } from '#actors/coord/znodes/codec/entry-codec.ts';
import { startNewHistory } from '#actors/coord/znodes/image.ts';
import { internAcl } from '#actors/coord/znodes/model/acl.ts';
import { toImage, znodeStates } from '#actors/coord/znodes/state-machine.ts';
import { toSourceKey } from '#actors/master/sources/names.ts';
import { PackStore } from '#actors/master/sources/store/pack-store.ts';
import { fetchSource } from '#actors/master/sources/testing/test-source.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { encodeHashes } from '#protocol/sources/objects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { HISTORY_FILE, HistoryDatabase } from '#runtime/storage/history/database.ts';
import { PackDirectory } from '#runtime/storage/sources/pack-directory.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { replaceEntries, resumeReplacement, STAGING } from '../config/replacement.ts';
import { bootstrapCluster } from '../install/compose/bootstrap.ts';
import { type Manifest, readBackup } from './backup-file.ts';
import { ComposeVolumes } from './compose-volumes.ts';
import { readNewestState } from './coord-files.ts';
import { writeQuorum } from './new-quorum.ts';
import { decryptSecrets, encryptSecrets } from './passphrase.ts';
import { recoverQuorum } from './recover.ts';
import { chooseSecrets, readBackupSecrets, restoreBackup } from './restore.ts';
import { type SaveOptions, saveBackup } from './save.ts';
import { SCHEDULE_FILE, saveIfDue } from './schedule.ts';

let root: string;
let data: DataDirectory;
const at = (name: string) => join(root, name);
const createImage = () => toImage(znodeStates.empty({ members: [] }));

function createDirectory(name: string): DataDirectory {
  mkdirSync(at(name));
  return new DataDirectory(at(name));
}

async function save(
  options: Partial<SaveOptions> = { secretsKeptElsewhere: true },
): Promise<string> {
  const warnings: string[] = [];
  await saveBackup(data, at('file'), {
    ...options,
    stale: true,
    warn: (text) => warnings.push(text),
  });
  return warnings.join();
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-backup-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  data = createDirectory('data');
  const image = createImage();
  const acl = internAcl(systemAcl(`system:${data.loadSecrets().system}`));
  image.tree.restore({
    ...image.tree.find('/')!.record(),
    path: '/mesozoo',
    data: Buffer.from('1.4'),
    acl,
  });
  await writeQuorum(data, image, [1, 2]);
});

test('every changed byte and every truncation of a backup is refused', async () => {
  await save();
  const content = readFileSync(at('file'));
  expect(readBackup(at('file')).manifest.znodes).toBe(5);
  for (const [offset, byte] of content.entries())
    for (const damaged of [content.subarray(0, offset), content.with(offset, byte ^ 2)]) {
      rmSync(at('file'));
      writeFileSync(at('file'), damaged);
      expect(() => readBackup(at('file'))).toThrow(/not a backup|is damaged|has format 3/);
    }
});

test('a backup that would lack secrets after the loss of the disk is refused', async () => {
  const [inside, outside] = [data.resolve('pass'), at('pass')];
  for (const path of [inside, outside]) writeFileSync(path, 'the right passphrase');
  symlinkSync(inside, at('link'));
  await expect(save({})).rejects.toThrow(/--passphrase-file.*--secrets-kept-elsewhere/);
  await expect(save({ passphraseFile: at('link') })).rejects.toThrow('passphrase would be lost');
  await expect(save({ passphraseFile: outside })).rejects.toThrow('also has a master');
  expect(readdirSync(root).sort()).toEqual(['data', 'link', 'pass']);
});

test('only the passphrase opens the secrets', async () => {
  mkdirSync(data.resolve('master-1/secrets'), { recursive: true });
  writeFileSync(at('pass'), 'the right passphrase');
  await save({ passphraseFile: at('pass') });
  expect(readFileSync(at('file'), 'latin1')).not.toContain(data.loadSecrets().system);
  const open = (passphrase: string | Buffer) => {
    writeFileSync(at('pass'), passphrase);
    return readBackupSecrets(readBackup(at('file')), { passphraseFile: at('pass') });
  };
  expect(open('the right passphrase\n')).toEqual(data.loadSecrets());
  expect(() => open('the wrong passphrase')).toThrow('does not decrypt');
  expect(open('the\u00a0right passphrase')).toEqual(data.loadSecrets());
  expect(open(Buffer.from('\uFEFFthe right passphrase \r\n', 'utf16le'))).toEqual(
    data.loadSecrets(),
  );
});

test.each([
  [Buffer.from('ein grüner Schlüssel', 'latin1'), 'is not UTF-8 text'],
  [Buffer.from('\uFEFFshort\r\n', 'utf16le'), 'at least 12 characters'],
])('a new backup refuses the passphrase %j', async (bytes, message) => {
  writeFileSync(at('pass'), bytes);
  await expect(save({ passphraseFile: at('pass') })).rejects.toThrow(message);
});

test.each([
  ['its file', Buffer.from('ein grüner Schlüssel', 'latin1'), undefined],
  ['the typed text', Buffer.from('\uFEFFcorrect horse battery\r\n'), 'correct horse battery\n'],
  [
    'the typed text',
    Buffer.from('\uFEFFcorrect horse battery\r\n', 'utf16le'),
    'correct horse battery',
  ],
])('a backup of release 1.4 opens with %s', (_, saved, typed) => {
  const secrets = encryptSecrets(data.loadSecrets(), saved.toString().split(/\r?\n/)[0]!);
  writeFileSync(at('pass'), typed ?? saved);
  expect(decryptSecrets({ secrets } as Manifest, at('pass'))).toEqual(data.loadSecrets());
});

test('a restore needs the secrets of that cluster, and an empty directory', async () => {
  await save();
  await expect(save()).rejects.toThrow('exists already');
  const [backup, other] = [readBackup(at('file')), createDirectory('other')];
  other.loadSecrets();
  const open = (secretsFile?: string) => readBackupSecrets(backup, { secretsFile });
  expect(() => open()).toThrow('--secrets-file');
  expect(() => open(other.resolve('secrets.json'))).toThrow('another cluster');
  const secrets = open(data.resolve('secrets.json'));
  await expect(restoreBackup(other, backup, secrets, 1)).rejects.toThrow('not empty');
  expect(readdirSync(other.path)).toEqual(['secrets.json']);
});

test('zxids grow when one backup is restored twice, and when the clock is behind', () => {
  const nowMs = Date.now();
  const first = startNewHistory(createImage(), nowMs);
  const issuedInAMinute = first.zxid + 60 * 500_000;
  expect(startNewHistory(createImage(), nowMs + 60_000).zxid).toBeGreaterThan(issuedInAMinute);
  expect(startNewHistory(first, 0).zxid).toBeGreaterThan(issuedInAMinute);
});

test('each restore and each recovery changes the positions of ends', async () => {
  const { image } = readNewestState(data, 'decided');
  const terms = { path: treePaths.endTerms, data: Buffer.from('{"restoreId":"","terms":[]}') };
  image.tree.restore({ ...image.tree.find('/')!.record(), ...terms });
  const secrets = data.loadSecrets();
  data = createDirectory('source');
  data.write('secrets.json', secrets);
  await writeQuorum(data, image, [1]);
  await save();
  const restored = ['first', 'second'].map(createDirectory);
  for (const target of restored) await restoreBackup(target, readBackup(at('file')), secrets, 1);
  await recoverQuorum(data, async () => true);
  const ids = [data, ...restored].map((directory) => {
    const node = readNewestState(directory, 'decided').image.tree.find(terms.path)!;
    return JSON.parse(Buffer.from(node.data).toString()).restoreId;
  });
  expect(new Set(['', ...ids]).size).toBe(4);
});

test('a restore and a recovery mark the moves of volumes, whose spares may count by now', async () => {
  const { image } = readNewestState(data, 'decided');
  const path = `${treePaths.reservations}/agent-1`;
  const root = image.tree.find('/')!.record();
  image.tree.restore({ ...root, path: treePaths.reservations });
  image.tree.restore({ ...root, path, data: Buffer.from('{"move":{"spareId":"a"}}') });
  const secrets = data.loadSecrets();
  data = createDirectory('source');
  data.write('secrets.json', secrets);
  await writeQuorum(data, image, [1]);
  await save();
  const restored = createDirectory('restored');
  await restoreBackup(restored, readBackup(at('file')), secrets, 1);
  await recoverQuorum(data, async () => true);
  for (const directory of [data, restored]) {
    const node = readNewestState(directory, 'decided').image.tree.find(path)!;
    const { move } = JSON.parse(Buffer.from(node.data).toString());
    expect(move).toEqual({ isRestored: true, spareId: 'a' });
  }
});

test('a recovery asks first, and fences the old disks', async () => {
  rmSync(data.resolve('coord-1'), { recursive: true });
  writeFileSync(data.resolve('coord-2/state/identity'), 'damaged');
  await recoverQuorum(data, async () => false);
  expect(existsSync(data.resolve('coord-1'))).toBe(false);
  const kept = await recoverQuorum(data, async ({ source }) => source === 2);
  expect(readNewestState(data, 'decided')).toMatchObject({
    member: 1,
    image: { tree: { size: 5 } },
  });
  rmSync(data.resolve('coord-1'), { recursive: true });
  cpSync(join(kept!, 'coord-2'), data.resolve('coord-2'), { recursive: true });
  expect(() => readNewestState(data, 'decided')).toThrow('the data belong to the cluster');
});

test('a recovery does not finalize an upgrade', async () => {
  data.write('cluster.json', { ...data.readCluster(), version: '1.5.0' });
  await recoverQuorum(data, async () => true);
  expect(data.readCluster()!.version).toBe('1.5.0');
});

test('the highest ballot wins an undecided slot, and a gap is reported', async () => {
  const writeLog = (member: number, ballot: number, slots: number[], value: object) => {
    const records = slots.map((slot) =>
      toDisk({ kind: 'accept', slot, ballot, value } as LogRecord),
    );
    const path = data.resolve(`coord-${member}/state/${segmentName(1)}`);
    writeFileSync(path, Buffer.concat(encodeRecords(1, records)));
  };
  writeLog(1, 1, [2, 3, 5], { kind: 'noop' });
  writeLog(2, 2, [2], { kind: 'entry', bytes: encodeEntry(0, [Uint8Array.of(0)]) });
  expect(readNewestState(data, 'decided').image).toMatchObject({ slot: 1, zxid: 0 });
  expect(readNewestState(data, 'accepted').image).toMatchObject({ slot: 3, zxid: 1 });
  expect(readNewestState(data, 'accepted').commitIndex).toBe(1);
  expect(await save()).toContain('lacks 2 later log entries');
});

test('no error advises to empty the last disk', () => {
  for (const path of globSync(`${data.path}/coord-*/state/identity*`)) rmSync(path);
  expect(() => readNewestState(data, 'accepted')).toThrow(/^(?!.*empty).*cannot identify/);
});

test('the secrets of tasks are restored, also at the second attempt', async () => {
  const name = `secrets/${'a'.repeat(32)}`;
  mkdirSync(data.resolve('master-2/secrets'), { recursive: true });
  data.write(`master-2/${name}`, 'sealed');
  await save();
  const target = createDirectory('target');
  mkdirSync(target.resolve(STAGING));
  await expect(resumeReplacement(target)).rejects.toThrow('has not finished');
  await restoreBackup(target, readBackup(at('file')), data.loadSecrets(), 1);
  expect(target.read(`master-1/${name}`)).toBe('sealed');
});

test('sources are restored from a master that has them undamaged, without unlisted ones', async () => {
  const secrets = data.loadSecrets();
  const openStore = (directory: DataDirectory, master: string) => {
    mkdirSync(directory.resolve(master), { recursive: true });
    const files = new PackDirectory(directory.resolve(`${master}/sources`), () => undefined);
    const seal = new Seal(`system:${secrets.system}`);
    const store = new PackStore({ files, seal, random: systemRandom, monotonicMs: () => 0 });
    return { files, store };
  };
  const owner = 'ada';
  const { image } = readNewestState(data, 'decided');
  data = createDirectory('with-sources');
  const ids: string[] = [];
  for (const master of ['master-1', 'master-2']) {
    const { files, store } = openStore(data, master);
    for (const [at, text] of ['listed', 'expired'].entries())
      ids[at] = store.create({ owner, files: { f: text } });
    await files.flush();
  }
  for (const path of globSync(data.resolve('master-1/sources/*')))
    writeFileSync(path, readFileSync(path).subarray(0, -1));
  const children = [ids[0]!, 'f'.repeat(64)].map((id) => `/${toSourceKey({ owner, id })}`);
  for (const name of ['', ...children])
    image.tree.restore({ ...image.tree.find('/')!.record(), path: treePaths.sources + name });
  data.write('secrets.json', secrets);
  await writeQuorum(data, image, [1]);
  expect(await save()).toContain('lacks 1 of the sources');

  const target = createDirectory('target');
  await restoreBackup(target, readBackup(at('file')), secrets, 1);
  const { store } = openStore(target, 'master-1');
  const read = (hashes: readonly string[]) =>
    store.read({ owner, id: ids[0]!, hashes: encodeHashes(hashes) })!.batch;
  expect(fetchSource(ids[0]!, read)).toEqual({ f: 'listed' });
  expect(store.verify({ owner, id: ids[1]! })).toHaveProperty('missing');
});

test('a backup that lacks task history fails, and keeps the rest under another name', async () => {
  const watermark = { epoch: 7, upTo: 2, untilMs: Date.now() + 3_600_000 };
  const { image } = readNewestState(data, 'decided');
  const stored = Buffer.from(JSON.stringify({ watermarks: [watermark] }));
  image.tree.restore({ ...image.tree.find('/')!.record(), path: treePaths.history, data: stored });
  const secrets = data.loadSecrets();
  data = createDirectory('source');
  data.write('secrets.json', secrets);
  await writeQuorum(data, image, [1]);
  const replica = data.resolve(`master-1/${HISTORY_FILE}`);
  const writeReplica = (upTo: number) => {
    rmSync(replica, { recursive: true });
    const database = new HistoryDatabase(replica);
    const limits = { nowMs: 0, oldestMs: 0, bytesMax: 1 };
    database.write({ records: [], watermark: { ...watermark, upTo }, ...limits });
    database.close();
  };
  const expectIncomplete = async (cause: string) => {
    await expect(save()).rejects.toThrow(cause);
    expect(existsSync(at('file'))).toBe(false);
    expect(readBackup(at('file.incomplete')).image.tree.size).toBe(image.tree.size);
    rmSync(at('file.incomplete'));
  };
  await expectIncomplete('also has a master');
  mkdirSync(replica, { recursive: true });
  await expectIncomplete('cannot be read');
  rmSync(replica, { recursive: true });
  writeFileSync(replica, 'damaged'.repeat(1000));
  await expectIncomplete('no readable replica');
  writeReplica(1);
  await expectIncomplete('is behind');
  writeReplica(2);
  expect(await save()).toBe('');
  expect(readBackup(at('file')).manifest.historyBytes).toBeGreaterThan(0);
});

test('lost secrets are not generated again', () => {
  rmSync(data.resolve('secrets.json'));
  expect(() => data.loadSecrets()).toThrow('secrets.json is missing');
});

test('a failed replacement changes nothing, and an interrupted one is completed', async () => {
  const before = readdirSync(data.path);
  const failing = replaceEntries(data, async (staging) => {
    staging.write('new', 1);
    writeFileSync('/dev/full', 'x');
  });
  await expect(failing).rejects.toThrow('ENOSPC');
  expect(readdirSync(data.path)).toEqual(before);
  createDirectory('data/replacement').write('coords.json', 'new');
  await resumeReplacement(data);
  expect(globSync('replaced-*/coords.json', { cwd: data.path })).toHaveLength(1);
  expect(data.read('coords.json')).toBe('new');
});

test('the schedule saves when due, and deletes only its own old backups after a success', async () => {
  const backups = createDirectory('backups');
  data.write(SCHEDULE_FILE, { directory: backups.path, everySeconds: 3600, keep: 2 });
  const { clusterId } = data.readCluster()!;
  const names = [`${clusterId}-2001.backup`, `${clusterId}-2002.backup`, 'other.backup'];
  for (const name of names) {
    backups.write(name, 0);
    utimesSync(backups.resolve(name), 0, 0);
  }
  const fail = () => Promise.reject(new Error('full'));
  await expect(saveIfDue(data, fail)).rejects.toThrow('full');
  expect(readdirSync(backups.path)).toEqual(names);
  await saveIfDue(data, async (path) => writeFileSync(path, ''));
  await saveIfDue(data, fail);
  expect(readdirSync(backups.path)).toEqual([
    names[1],
    expect.stringMatching(/Z\.backup$/),
    names[2],
  ]);
});

test('backups from a time when the clock was ahead neither delay nor displace later ones', async () => {
  const backups = createDirectory('backups');
  data.write(SCHEDULE_FILE, { directory: backups.path, everySeconds: 3600, keep: 2 });
  const names = [2001, 2100].map((year) => {
    const name = `${data.readCluster()!.clusterId}-${year}.backup`;
    backups.write(name, 0);
    utimesSync(backups.resolve(name), 0, new Date(year, 0));
    return name;
  });
  await saveIfDue(data, async (path) => writeFileSync(path, ''));
  expect(readdirSync(backups.path)).toEqual([names[0], expect.stringMatching(/Z\.backup$/)]);
});

function createVolumes(secrets = data.loadSecrets()) {
  for (const name of ['coord-1', 'coord-2', 'master-1'])
    mkdirSync(at(`volumes/${name}`), { recursive: true });
  const variables = Object.entries(secrets).map(([name, value]) => [
    `MESOZOO_${name.toUpperCase()}_SECRET`,
    value,
  ]);
  const volumes = new ComposeVolumes(at('volumes'), Object.fromEntries(variables));
  const restore = async (coords = 2, backup = readBackup(at('file'))) =>
    restoreBackup(volumes, backup, chooseSecrets(volumes, backup, {}), coords);
  return { volumes, restore };
}

test('Compose refuses other secrets, other sizes, and used or foreign volumes', async () => {
  await save();
  const foreign = createVolumes(createDirectory('other').loadSecrets());
  const { volumes, restore } = createVolumes();
  const rotated = readBackup(at('file'));
  rotated.manifest.newestSecretSha256 = 'any';
  await expect(foreign.restore()).rejects.toThrow('another cluster');
  await expect(restore(2, rotated)).rejects.toThrow('rotated secrets');
  await expect(restore(3)).rejects.toThrow('--coords');
  expect(globSync(at('volumes/*/*'))).toEqual([]);
  await restore();
  await expect(restore()).rejects.toThrow('coord-1 is not empty');
  await expect(recoverQuorum(foreign.volumes, async () => true)).rejects.toThrow('another cluster');
  cpSync(data.resolve('coord-2'), volumes.resolve('coord-2'), { recursive: true });
  await expect(recoverQuorum(volumes, async () => true)).rejects.toThrow('different clusters');
});

test('Compose starts from an interrupted restore only if it was committed', async () => {
  createVolumes();
  const entries = ['coord-1/state/new', 'coord-2/state/new', 'master-1/secrets/new'];
  for (const entry of entries)
    mkdirSync(at(`volumes/${entry.replace('/', `/${STAGING}/`)}`), { recursive: true });
  const disks = [1, 2].map((id) => ({ member: id as MemberId, data: at(`volumes/coord-${id}`) }));
  await expect(bootstrapCluster(disks)).rejects.toThrow('has not finished');
  renameSync(at(`volumes/coord-1/${STAGING}`), at('volumes/coord-1/replacement'));
  expect(await bootstrapCluster(disks)).toBeUndefined();
  expect(globSync('*/*/*', { cwd: at('volumes') }).sort()).toEqual(entries);
});
