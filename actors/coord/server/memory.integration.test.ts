import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { Cluster, errorCode, subjects } from '../testing/cluster.ts';

test('a restarted member releases the log segments that it has replayed', async () => {
  const cluster = new Cluster().ready();
  const client = cluster.client();
  const overflowCache = () => {
    const request = { path: '/n', sequential: true, data: 'x'.repeat(32_000) };
    for (let count = 0; count < 12; count++)
      expect(errorCode(client.request(subjects.znode('create'), request))).toBeUndefined();
    cluster.run(2000);
  };
  overflowCache();
  const { disk, process } = cluster.follower();
  const buffers: WeakRef<object>[] = [];
  const attach = disk.attach.bind(disk);
  disk.attach = (...args) => {
    const storage = attach(...args);
    const read = storage.read.bind(storage);
    storage.read = (name, ...range) => {
      const bytes = new Uint8Array(read(name, ...range));
      if (name.startsWith('log-')) buffers.push(new WeakRef(bytes.buffer));
      return bytes;
    };
    return storage;
  };
  process.crash('host');
  process.start();
  cluster.until('it is back', () => process.actor?.describe().isServing === true);
  overflowCache();

  expect(buffers).not.toHaveLength(0);
  setFlagsFromString('--expose-gc');
  const countRetained = () => {
    runInNewContext('gc')();
    return buffers.filter((each) => each.deref() !== undefined).length;
  };
  await expect.poll(countRetained).toBe(0);
  cluster.waitForAgreement();
});
