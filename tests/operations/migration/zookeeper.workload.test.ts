/** Moves trees and sessions between real ZooKeeper servers and real clusters. */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { unpackSample } from '#supervisor/migration/testing/samples.ts';
import { ZooKeeperClient } from '../../cluster/zookeeper-client.ts';
import { reservePort } from '../../support/nats-server.ts';
import { ensureNewestZooKeeper } from '../../zookeeper/support/maven.ts';
import {
  profileSettings,
  type ServerOptions,
  startZooKeeper,
  ZOOKEEPER_JAR,
} from '../../zookeeper/support/zookeeper-server.ts';
import {
  create,
  createContainer,
  createTtl,
  exists,
  type Request,
  remove,
  setData,
} from '../../zookeeper/wire/requests.ts';
import { openShell } from '../shell.ts';

const UP = 'mesozoo up --detach --no-example --masters 1 --agents 0 --zoo-cfg zoo.cfg';
const [EPHEMERAL, SEQUENTIAL, NO_NODE] = [1, 2, -101];
const host = '127.0.0.1';

describe.each(['3.8', '3.10'])('ZooKeeper %s', (version) => {
  let classPath = ZOOKEEPER_JAR;
  beforeAll(async () => {
    if (version === '3.10') classPath = await ensureNewestZooKeeper();
  });

  async function start(options: ServerOptions) {
    const server = await startZooKeeper('permissive', { classPath, ...options });
    onTestFinished(server.stop);
    return server;
  }

  async function prepare() {
    const shell = await openShell();
    const at = (name: string) => join(shell.directory, name);
    writeFileSync(
      at('zoo.cfg'),
      [`clientPortAddress=${host}`, ...profileSettings.permissive].join('\n'),
    );
    const [ours, theirs] = [2181 + shell.portOffset, await reservePort()];
    const connect = (...ports: number[]) => {
      const client = new ZooKeeperClient(
        ports.map((port) => ({ host, port })),
        0,
        40_000,
      );
      onTestFinished(() => client.disconnect());
      return client;
    };
    const diff = (port: number) =>
      `mesozoo zk diff ${host}:${port} ${host}:${ours} --auth super:secret`;
    return { ...shell, at, ours, theirs, connect, diff };
  }

  test('the guide moves a session to mesozoo and back', async () => {
    const { at, ours, theirs, connect, env, runGuide } = await prepare();
    Object.assign(env, { OLD: `${host}:${theirs}`, NEW: `${host}:${ours}` });
    const options = { dataDir: at('zookeeper'), port: theirs };
    const first = await start(options);
    await runGuide('integrations/zookeeper-migration.md', 'Rehearse');
    const client = connect(theirs, ours);
    const createNext = async () =>
      (await client.request(create('/queue/', { flags: SEQUENTIAL }))).body.path;
    await client.request(create('/queue'));
    await client.request(create('/queue/owner', { flags: EPHEMERAL }));
    const owner = await client.request(exists('/queue/owner'));
    expect(owner.error).toBe(0);
    await first.stop();
    client.disconnect();
    await runGuide('integrations/zookeeper-migration.md', 'Move to mesozoo');
    expect(await createNext()).toBe('/queue/0000000001');
    client.disconnect();
    await runGuide('integrations/zookeeper-migration.md', 'Move back');
    await start(options);
    expect(await createNext()).toBe('/queue/0000000002');
    expect(await client.request(exists('/queue/owner'))).toEqual(owner);
  });

  test.each([1, 3])('%i servers start from an export, and can be imported again', async (size) => {
    const { at, ours, connect, diff, run, fail } = await prepare();
    unpackSample('plain-3.10', at('sample'));
    // The sample's sessions and TTLs would expire during the test.
    await run(`mesozoo zk import sample --coords 1 --end-sessions --exclude /kinds && ${UP}`);
    const writer = connect(ours);
    for (const request of [
      createContainer('/container'),
      create('/container/a'),
      createTtl('/ttl', 1000n),
      create('/ttl/a'),
    ] as Request[])
      expect((await writer.request(request)).error).toBe(0);
    await run(`mesozoo down && mesozoo zk export export && ${UP}`);

    const ids = [1, 2, 3].slice(0, size);
    const lines = ['initLimit=20', 'syncLimit=10'];
    for (const id of ids) {
      cpSync(at('export'), at(`data-${id}`), { recursive: true });
      mkdirSync(at(`log-${id}`));
      writeFileSync(at(`data-${id}/myid`), String(id));
      if (size > 1)
        lines.push(`server.${id}=${host}:${await reservePort()}:${await reservePort()}`);
    }
    const servers = await Promise.all(
      ids.map((id) =>
        start({
          dataDir: at(`data-${id}`),
          lines: [...lines, `dataLogDir=${at(`log-${id}`)}`, 'reconfigEnabled=false'],
        }),
      ),
    );
    for (const { address } of servers)
      expect(await run(diff(address.port))).toMatch(/^(\d\d) of \1 znodes are equal\n$/);

    const { port } = servers[0]!.address;
    const client = connect(port);
    await client.request(setData('/data/null', ''));
    for (const path of ['/container', '/ttl']) {
      await client.request(remove(`${path}/a`));
      await expect
        .poll(async () => (await client.request(exists(path))).error, { timeout: 60_000 })
        .toBe(NO_NODE);
    }
    expect((await fail(diff(port))).split('\n').slice(0, -2)).toEqual([
      `/container: missing on ${host}:${port}`,
      '/data/null: different data, mzxid, mtime, version',
      `/ttl: missing on ${host}:${port}`,
    ]);
    expect(await fail('mesozoo zk import data-1 --dry-run --data again')).toContain('--log-dir');
    await run(`mesozoo down && mesozoo zk import data-1 --log-dir log-1 --coords 1 --data again`);
    await run(`${UP} --data again && ${diff(port)}`);
  });
});
