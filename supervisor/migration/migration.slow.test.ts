import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import { internAcl } from '#actors/coord/znodes/model/acl.ts';
import { NULL_DATA } from '#actors/coord/znodes/model/data.ts';
import { Session } from '#actors/coord/znodes/sessions/sessions.ts';
import { successor } from '#actors/coord/znodes/snapshot/snapshot.ts';
import { fromImage, toImage, znodeStates } from '#actors/coord/znodes/state-machine.ts';
import type { NodeRecord } from '#actors/coord/znodes/store/tree.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { isLong } from '#tests/long-form.ts';
import { readCompleteState } from '../backup/coord-files.ts';
import { writeQuorum } from '../backup/new-quorum.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { exportZooKeeper } from './export.ts';
import { type ImportOptions, importZooKeeper } from './import.ts';
import { readZooKeeperDirectory } from './read-directory.ts';
import { computeChecksum } from './record-stream.ts';
import { encodeSnapshot } from './snapshot-file.ts';
import { type Reported, SAMPLES, unpackSample } from './testing/samples.ts';
import { formatZxid } from './zookeeper-state.ts';

let root: string;
let data: DataDirectory;
let warnings: string[];
const at = (name: string) => join(root, name);
const file = (name: string) => at(`source/version-2/${name}`);
const warn = (text: string) => void warnings.push(text);
const unpack = (name: (typeof SAMPLES)[number]) => unpackSample(name, at('source'));
const read = async (name = 'source') =>
  (await readZooKeeperDirectory(at(name), { warn, allowNoLog: true })).image;
const runImport = (options?: Partial<ImportOptions>) =>
  importZooKeeper(data, at('source'), { warn, coords: 1, ...options });

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-migration-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  data = new DataDirectory(at('data'));
  warnings = [];
});

function edit(path: string, change: (bytes: Buffer) => Uint8Array): void {
  const bytes = readFileSync(path);
  // ext4 flushes a file that is truncated and rewritten.
  rmSync(path);
  writeFileSync(path, change(bytes));
}

function createImage(nodes: Record<string, Partial<NodeRecord>>): StateImage {
  const image = toImage(znodeStates.empty({ members: [] }));
  const empty = image.tree.find('/')!.record();
  for (const [path, node] of Object.entries(nodes)) image.tree.restore({ ...empty, ...node, path });
  return image;
}

function writeSource(nodes: Record<string, Partial<NodeRecord>>): void {
  mkdirSync(file(''), { recursive: true });
  writeFileSync(file('snapshot.0'), Buffer.concat([...encodeSnapshot(createImage(nodes))]));
  writeFileSync(file('log.1'), '');
}

async function writeCluster(image: StateImage, coords = [1]): Promise<void> {
  mkdirSync(data.path);
  data.loadSecrets();
  await writeQuorum(data, image, coords);
}

function expectReported({ tree, sessions }: StateImage, reported: Reported): void {
  const toHex = (id: string) => `0x${BigInt(`0x0${id}`).toString(16)}`;
  const toBase64 = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64');
  const nodes: Reported['nodes'] = {};
  for (let node = tree.find('/'); node !== undefined; node = successor(node)) {
    const { czxid, mzxid, pzxid, ctimeMs, mtimeMs, dataLength: _, ...stat } = node.stat();
    nodes[node.path] = {
      ...stat,
      ...{ czxid: formatZxid(czxid), mzxid: formatZxid(mzxid), pzxid: formatZxid(pzxid) },
      ...{ ctime: ctimeMs, mtime: mtimeMs, ephemeralOwner: toHex(node.owner) },
      data: node.data === NULL_DATA ? null : toBase64(node.data),
      acl: node.acl.entries.map(({ permissions, scheme, id }) => [permissions, scheme, id]),
      ...(node.container && { madeAs: 'container' }),
      ...(node.ttlMs > 0 && { madeAs: `ttl ${node.ttlMs}` }),
    };
  }
  expect(nodes).toEqual({
    ...reported.nodes,
    // The config node is the cluster's own, and version 3.4 has none.
    [CONFIG_PATH]: expect.objectContaining({ data: '' }),
    '/zookeeper': { ...reported.nodes['/zookeeper'], numChildren: 2, cversion: -2 },
  });
  for (const [path, next] of Object.entries(reported.nextSequence))
    expect(tree.find(path)!.creates, path).toBe(next);
  const actual = sessions.all.values().map(({ id, timeoutMs, password }) => ({
    id: toHex(id),
    timeout: timeoutMs,
    password: toBase64(password),
  }));
  expect(new Set(actual)).toEqual(new Set(reported.sessions));
}

test.each(SAMPLES)(
  '%s is imported as its server reported it, and survives an export',
  async (name) => {
    const reported = unpack(name);
    expect((await runImport()).lastZxid).toBe(Number(reported.lastZxid));
    expect(warnings).toEqual(
      name.startsWith('torn') ? [expect.stringContaining('incomplete record')] : [],
    );
    expectReported(readCompleteState(data), reported);
    expect(data.loadSecrets().system).toMatch(/^s_/);
    await exportZooKeeper(data, at('back'));
    expect(readdirSync(at('back/version-2'))).toEqual(['snapshot.200000000']);
    expectReported(await read('back'), reported);
    await expect(exportZooKeeper(data, at('back'))).rejects.toThrow('exists already');
  },
);

test.each(SAMPLES.slice(0, 3))('%s: an older snapshot replaces an incomplete one', async (name) => {
  const reported = unpack(name);
  edit(globSync(file('snapshot.*')).sort().at(-1)!, (bytes) => bytes.subarray(0, 1000));
  expectReported(await read(), reported);
  expect(warnings[0]).toContain('is skipped');
});

test('a snapshot may contain the effects of the whole log', async () => {
  const reported = unpack('plain-3.10');
  const content = Buffer.concat([...encodeSnapshot(await read())]);
  rmSync(file('snapshot.56'));
  for (let zxid = 0; zxid < Number(reported.lastZxid); zxid += 7) {
    writeFileSync(file(`snapshot.${zxid.toString(16)}`), content);
    expectReported(await read(), reported);
  }
});

test('only an export that ZooKeeper has not run on needs no log', async () => {
  const reported = unpack('plain-3.10');
  await runImport();
  await exportZooKeeper(data, at('back'));
  const readBack = () => readZooKeeperDirectory(at('back'), { warn });
  expectReported((await readBack()).image, reported);
  writeFileSync(at('back/version-2/currentEpoch'), '2');
  await expect(readBack()).rejects.toThrow('--log-dir');
  rmSync(at('back/version-2/currentEpoch'));
  renameSync(globSync(file('snapshot.*'))[0]!, at('back/version-2/snapshot.200000000'));
  await expect(readBack()).rejects.toThrow('--log-dir');
});

test('a separate log directory must be named', async () => {
  const reported = unpack('plain-3.10');
  mkdirSync(at('logs'));
  for (const name of ['log.1', 'log.57']) renameSync(file(name), at(`logs/${name}`));
  await expect(runImport()).rejects.toThrow('--log-dir');
  await runImport({ logDir: at('logs') });
  expectReported(readCompleteState(data), reported);
});

test.each([
  ['are missing', ['snapshot.fbb.gz', 'log.edc']],
  ['a snapshot has seen', ['snapshot.fbb.gz', 'log.edc', 'log.fbc']],
  ['no intact snapshot', ['snapshot.fbb.gz', 'snapshot.ed0.gz']],
])('lost files are refused: %s', async (message, names) => {
  unpack('fuzzy-gz-3.9');
  for (const name of names) rmSync(file(name));
  await expect(runImport()).rejects.toThrow(message);
  expect(existsSync(data.path)).toBe(false);
});

test.each([
  ['a zeroed block', (bytes: Buffer) => bytes.fill(0, 16, 512)],
  ['a length that reaches into the padding', (bytes: Buffer) => bytes.with(26, 0x80)],
])('%s is not mistaken for the end of the log', async (_, damage) => {
  unpack('plain-3.10');
  edit(file('log.57'), damage);
  await expect(runImport()).rejects.toThrow('a record after zxid 0x56 is damaged');
});

test('zxids continue above an epoch without transactions, if they fit', async () => {
  unpack('log-only-3.4');
  writeFileSync(file('acceptedEpoch'), '7');
  expect((await read()).zxid).toBe(8 * 2 ** 32);
  writeFileSync(file('acceptedEpoch'), String(2 ** 21));
  await expect(read()).rejects.toThrow('exceed');
});

test('a dry run writes nothing, and sessions can be ended', async () => {
  const { sessions, nodes } = unpack('plain-3.10');
  expect((await runImport({ dryRun: true })).sessions).toBe(sessions.length);
  expect(existsSync(data.path)).toBe(false);
  const { length } = Object.values(nodes).filter((node) => node.ephemeralOwner === '0x0');
  expect(await runImport({ endSessions: true })).toMatchObject({ sessions: 0, znodes: length });
  expect(readCompleteState(data).tree.size).toBe(length);
});

test('znodes that cannot be served are all named, and can be excluded', async () => {
  const largest = Buffer.alloc(2 ** 24, 'xyz');
  const unsupported = {
    '/mesos': {},
    '/large': { data: Buffer.alloc(2 ** 24 + 1) },
    '/custom': { acl: internAcl([{ permissions: 1, scheme: 'custom', id: 'x' }]) },
    [`/${'é'.repeat(3000)}`]: {},
  };
  const orphan = { owner: '0100000000000001' as SessionId };
  writeSource({ ...unsupported, '/mesos/a': {}, '/fits': { data: largest }, '/orphan': orphan });
  const exclude = Object.keys(unsupported);
  const { message } = await runImport().catch((error) => error);
  for (const path of exclude) expect(message).toContain(`\n  ${path}: `);
  await expect(runImport({ exclude: ['/'] })).rejects.toThrow('cannot exclude');
  await runImport({ exclude });
  const { tree } = readCompleteState(data);
  expect(tree.find('/')!.names()).toEqual(['fits', 'zookeeper']);
  expect(largest.equals(tree.find('/fits')!.data)).toBe(true);
  expect(warnings.join()).toContain('/orphan is left out');
});

test('a stopped cluster keeps its znodes, secrets and higher zxid', async () => {
  const own = createImage({
    '/mesozoo': { data: Buffer.from('1.4') },
    '/config': {},
    '/config/own': {},
    '/both': {},
  });
  await writeCluster({ ...own, zxid: 1.8e15 as Zxid });
  const [secrets, cluster] = [data.loadSecrets(), data.readCluster()];
  writeSource({ '/config': {}, '/config/topics': {}, '/both': {} });
  for (const dryRun of [true, false])
    await expect(runImport({ dryRun })).rejects.toThrow(
      /empty data directory.*\/both: the cluster already has/s,
    );
  expect(data.readCluster()).toEqual(cluster);
  await runImport({ exclude: ['/both'] });
  const { tree, zxid } = readCompleteState(data);
  expect(tree.find('/')!.names()).toEqual(['both', 'config', 'mesozoo', 'zookeeper']);
  expect(tree.find('/config')!.names()).toEqual(['own', 'topics']);
  expect([zxid, data.loadSecrets()]).toEqual([1.8e15, secrets]);
});

test('with coords on other hosts, an import is refused, and so is an export from a minority', async () => {
  await writeCluster(createImage({}), [1, 2, 3]);
  data.recordCoords({ present: [1, 2], lastNumber: 3 });
  writeSource({});
  await expect(runImport({ coords: 2 })).rejects.toThrow('coords on other hosts');
  await exportZooKeeper(data, at('back'));
  const exportAgain = () => exportZooKeeper(data, at('again'));
  data.recordCoords({ present: [1], lastNumber: 3 });
  await expect(exportAgain()).rejects.toThrow(/only 1 of 3 voters.*coord remove/);
  data.recordCoords({ present: [1, 2], lastNumber: 3 });
  rmSync(data.resolve('coord-2'), { recursive: true });
  await expect(exportAgain()).rejects.toThrow('only 1 of 3 voters');
  expect(readdirSync(root)).not.toContain('again');
});

test("an export leaves out the cluster's znodes and the sessions that began on it", async () => {
  unpack('plain-3.10');
  const [imported] = (await read()).sessions.all.values();
  const id = '0100000000000001' as SessionId;
  const image = createImage({
    '/mesozoo': { data: Buffer.from('1.4') },
    '/old': { owner: imported!.id },
    '/new': { owner: id },
  });
  for (const record of [imported!, { ...imported!, id }]) image.sessions.add(new Session(record));
  await writeCluster(image);
  expect(await exportZooKeeper(data, at('back'))).toMatchObject({
    sessions: 1,
    endedSessions: 1,
  });
  expect((await read('back')).tree.find('/')!.names()).toEqual(['old', 'zookeeper']);
  expect(warnings).toEqual([]);
});

/** Changes one byte before `end` in each run. The directory must be refused, or pass `check`. */
function fuzz(
  name: string,
  end: number,
  check: (image: StateImage) => void,
  repair = (bytes: Buffer) => bytes,
) {
  const original = readFileSync(file(name));
  const changes = fc.noBias(fc.tuple(fc.nat(end - 1), fc.integer({ min: 1, max: 255 })));
  return fc.assert(
    fc.property(changes, async ([offset, mask]) => {
      edit(file(name), () => repair(Buffer.from(original.with(offset, original[offset]! ^ mask))));
      await read().then(check, (error) =>
        expect(error.code, error.stack).toBe('BAD_ZOOKEEPER_DATA'),
      );
    }),
    { numRuns: isLong ? 1000 : 40 },
  );
}

test.each([
  ['plain-3.10', 'snapshot.56', 5000],
  ['plain-3.10', 'log.57', 3000],
  ['fuzzy-gz-3.9', 'snapshot.fbb.gz', 5800],
  ['torn-snappy-3.8', 'snapshot.9b.snappy', 2600],
] as const)('%s: a changed byte in %s never changes the result', async (sample, name, end) => {
  unpack(sample);
  const digest = fromImage(await read()).digest();
  await fuzz(name, end, (image) => expect(fromImage(image).digest()).toBe(digest));
});

function expectLoadable(image: StateImage): void {
  const snapshot = fromImage(image).snapshot(2 ** 16);
  expect(znodeStates.restore([snapshot.next()!]).nodeCount).toBe(image.tree.size);
}

test('a coord can load whatever is imported from a malformed log with correct checksums', () => {
  unpack('log-only-3.4');
  const original = readFileSync(file('log.1'));
  return fuzz('log.1', original.findLastIndex(Boolean), expectLoadable, (bytes) => {
    for (let start = 28; original.readInt32BE(start - 4) > 0;) {
      const end = start + original.readInt32BE(start - 4);
      bytes.writeUInt32BE(computeChecksum(bytes.subarray(start, end)), start - 8);
      start = end + 13;
    }
    return bytes;
  });
});

test('a coord can load whatever is imported from a malformed snapshot with a correct checksum', () => {
  unpack('plain-3.10');
  const end = readFileSync(file('snapshot.56')).indexOf('\0\0\0\x01/\0\0\0\0') + 5;
  return fuzz('snapshot.56', end, expectLoadable, (bytes) => {
    bytes.writeUInt32BE(computeChecksum(bytes.subarray(0, end)), end + 4);
    return bytes;
  });
});
