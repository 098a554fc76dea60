/** What a client that is admitted without a login can do through ZooKeeper's port, with real processes. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import type { Login } from '#protocol/auth/logins.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { readLocalLogin } from '#supervisor/logins/login-files.ts';
import { openSession } from '../zookeeper/session.ts';
import { create, getData, setAcl } from '../zookeeper/wire/requests.ts';
import { startCluster } from './harness.ts';

const CLI = join(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const READ_ONLY = [{ perms: 1, scheme: 'world', id: 'anyone' }];
const NO_AUTH = -102;
const QUOTA_EXCEEDED = -125;

test('it can neither fill nor lock the tree, nor take /traefik', { timeout: 120_000 }, async () => {
  const env = { MESOZOO_ZNODE_DATA_MIB: '1' };
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 0, auth: 'required', env });
  onTestFinished(() => cluster.stop());
  const mesozoo = ({ user, password }: Login, ...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, ...args], {
      env: {
        ...process.env,
        MESOZOO_NATS: cluster.natsUrl.replace('//', `//${user}:${password}@`),
      },
    }).catch((error) => error);
  const operator = readLocalLogin(new DataDirectory(cluster.directory))!;
  const ada = (await cluster.connectAs('ada')).login!;

  const stranger = await openSession(cluster.zookeeperAddresses[0]!, 40_000);
  onTestFinished(() => stranger.drop());
  expect((await stranger.request(create('/traefik'))).error).toBe(NO_AUTH);
  expect((await stranger.request(create('/config', { acl: READ_ONLY }))).error).toBe(0);
  const errors: number[] = [];
  for (let at = 0; at < 11; at++) {
    const options = { data: 'x'.repeat(100_000), acl: READ_ONLY };
    errors.push((await stranger.request(create(`/big-${at}`, options))).error);
  }
  expect(errors).toEqual([...Array(10).fill(0), QUOTA_EXCEEDED]);
  expect((await stranger.request(setAcl('/', READ_ONLY))).error).toBe(0);

  const value = 'y'.repeat(60_000);
  await mesozoo(operator, 'config', 'set', 'colour', value);
  const readValue = async () => (await stranger.request(getData('/config/colour'))).error;
  await expect.poll(readValue).toBe(0);
  const status = await mesozoo(operator, 'status');
  expect([status.code, status.stdout + status.stderr]).toEqual([
    4,
    expect.stringContaining('--znode-data-mib'),
  ]);

  const denied = await mesozoo(ada, 'zk', 'delete', '/big-0');
  expect(denied.stderr).toContain('ACL');
  expect(await mesozoo(operator, 'zk', 'acl', '/', 'world:anyone:cdrwa')).toMatchObject({
    stderr: '',
  });
  expect(await mesozoo(operator, 'zk', 'set', '/big-0', '')).toMatchObject({ stderr: '' });
  expect((await stranger.request(create('/big-10', { data: 'x'.repeat(100_000) }))).error).toBe(0);
});
