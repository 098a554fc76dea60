import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { bootstrapIdentity, decodeBootstrap, saveIdentity } from '#actors/coord/log/identity.ts';
import { OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { bootstrapCluster, type CoordDisk, copyOutdatedVolumes } from './bootstrap.ts';

let root: string;
let disks: readonly CoordDisk[];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-found-'));
  disks = [1, 2, 3].map((member) => ({
    member: member as MemberId,
    data: join(root, `coord-${member}`),
  }));
  // Fresh volumes are empty directories.
  for (const { data } of disks) mkdirSync(data);
});
afterEach(() => rmSync(root, { recursive: true }));

const readRecord = (index: number) =>
  decodeBootstrap(readFileSync(join(disks[index]?.data as string, 'state', 'bootstrap')));

it('writes the same bootstrap record to every disk if all are empty', async () => {
  const clusterId = await bootstrapCluster(disks);
  expect(clusterId).toMatch(/^c-[0-9a-f]{16}$/);
  for (const index of [0, 1, 2])
    expect(readRecord(index)).toEqual({ clusterId, members: [1, 2, 3] });
});

it('resumes after a crash, as long as no coord has started', async () => {
  await bootstrapCluster(disks);
  rmSync(join(disks[2]?.data as string, 'state'), { recursive: true });
  const first = readRecord(0).clusterId;
  expect(await bootstrapCluster(disks)).toBe(first);
  expect([0, 1, 2].map((index) => readRecord(index).clusterId)).toEqual(Array(3).fill(first));
});

it('ignores a temporary file left by a crash', async () => {
  const state = join(disks[0]?.data as string, 'state');
  mkdirSync(state);
  writeFileSync(join(state, '.new-bootstrap'), '{"clu');
  const clusterId = await bootstrapCluster(disks);
  expect([0, 1, 2].map((index) => readRecord(index).clusterId)).toEqual(Array(3).fill(clusterId));
});

it('bootstraps despite a half-written record, and removes it', async () => {
  const state = join(disks[0]?.data as string, 'state');
  mkdirSync(state);
  writeFileSync(join(state, '.new-bootstrap'), '{"clus');
  const clusterId = await bootstrapCluster(disks);
  expect(clusterId).toBeDefined();
  expect([0, 1, 2].map((index) => readRecord(index).clusterId)).toEqual(Array(3).fill(clusterId));
  expect(readdirSync(state)).toEqual(['bootstrap']);
});

it.each([0, 1, 2])('reuses the record that is already on disk %i', async (kept) => {
  const clusterId = await bootstrapCluster(disks);
  for (const [index, { data }] of disks.entries())
    if (index !== kept) rmSync(join(data, 'state'), { recursive: true });
  expect(await bootstrapCluster(disks)).toBe(clusterId);
  expect([0, 1, 2].map((index) => readRecord(index).clusterId)).toEqual(Array(3).fill(clusterId));
});

it('replaces a damaged record, and one for other members', async () => {
  await bootstrapCluster(disks.slice(0, 2));
  writeFileSync(join(disks[1]?.data as string, 'state', 'bootstrap'), 'null');
  const clusterId = await bootstrapCluster(disks);
  for (const index of [0, 1, 2])
    expect(readRecord(index)).toEqual({ clusterId, members: [1, 2, 3] });
});

it('leaves the temporary files of a running coord alone', async () => {
  const state = join(disks[1]?.data as string, 'state');
  mkdirSync(state);
  for (const name of ['identity', '.new-identity']) writeFileSync(join(state, name), 'some');
  expect(await bootstrapCluster(disks)).toBeUndefined();
  expect(readdirSync(state).sort()).toEqual(['.new-identity', 'identity']);
});

it('writes nothing if one disk has data, so that a wiped disk rejoins', async () => {
  const state = join(disks[1]?.data as string, 'state');
  mkdirSync(state);
  writeFileSync(join(state, 'identity'), 'some');
  expect(await bootstrapCluster(disks)).toBeUndefined();
  expect(readdirSync(disks[0]?.data as string)).toEqual([]);
});

it('copies the state of every volume, until a coord has seen the migrated tree', () => {
  const write = (path: string, content: Uint8Array | string) => {
    mkdirSync(join(path, '..'), { recursive: true });
    writeFileSync(path, content);
  };
  const stamp = ({ member, data }: CoordDisk, clusterVersion: string) => {
    const identity = bootstrapIdentity({ clusterId: 'c-1', members: [member] }, member);
    const replace = (name: string, content: Uint8Array) =>
      write(join(data, 'state', name), content);
    saveIdentity({ replace }, { ...identity, clusterVersion }, () => undefined);
  };
  const copy = () => copyOutdatedVolumes(disks, () => undefined);
  expect(copy()).toEqual([]);
  for (const disk of disks) stamp(disk, '1.2');
  for (const name of ['master-1/history.sqlite', 'agent-1/state/agent', 'agent-1/volumes/a/b'])
    write(join(root, name), name);
  const coord = ['state', 'state/identity', 'state/identity.copy'];
  expect(copy().map((path) => readdirSync(path, { recursive: true }).sort())).toEqual([
    ['state', 'state/agent'],
    coord,
    coord,
    coord,
    ['history.sqlite'],
  ]);
  stamp(disks[1]!, OLDEST_CLUSTER_VERSION);
  expect(copy()).toEqual([]);
});
