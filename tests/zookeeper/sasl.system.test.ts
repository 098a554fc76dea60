/**
 * Tests SASL authentication: ZooKeeper's Java client logs in to a coord with a standard JAAS file.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { openSession } from './session.ts';
import { javaShell } from './support/java-shell.ts';
import { isZooKeeperInstalled } from './support/zookeeper-server.ts';
import { exists } from './wire/requests.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-sasl-'));
const MODULE = 'org.apache.zookeeper.server.auth.DigestLoginModule required';
let cluster: TestCluster;

beforeAll(async () => {
  const users = writeConfig(
    'server.conf',
    `Server {\n  ${MODULE}\n  user_bob="secret"\n  user_root="r";\n};`,
  );
  cluster = await startCluster({
    coords: 1,
    masters: 1,
    agents: 0,
    zooCfg: [
      ...['clientPort=24810', 'admin.enableServer=false', 'superUser.1=root'],
      ...['sessionRequireClientSASLAuth=true', `java.security.auth.login.config=${users}`],
    ].join('\n'),
  });
}, 60_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

function writeConfig(name: string, text: string): string {
  const path = join(directory, name);
  writeFileSync(path, text);
  return path;
}

it('an unauthenticated client gets an error and is disconnected', async () => {
  const session = await openSession(cluster.zookeeperAddresses[0]!);
  expect(await session.request(exists('/'))).toMatchObject({ error: -124 });
  expect(await session.connection.next(10_000)).toEqual({ kind: 'closed' });
});

if (isZooKeeperInstalled())
  describe('the Java client', () => {
    const shell = (user: string, password: string, ...command: readonly string[]) => {
      const { host, port } = cluster.zookeeperAddresses[0]!;
      const login = `Client {\n  ${MODULE}\n  username="${user}"\n  password="${password}";\n};`;
      return javaShell(`${host}:${port}`, command, {
        'java.security.auth.login.config': writeConfig(`${user}.conf`, login),
        // Newer clients refuse DIGEST-MD5 in this mode, which is their default.
        'zookeeper.fips-mode': 'false',
      });
    };

    it('is identified by its authenticated name', async () => {
      expect(await shell('bob', 'secret', 'whoami')).toMatch(/^sasl: bob$/m);
    }, 60_000);

    it('owns a znode with its sasl ACL, which a super user may also change', async () => {
      await shell('bob', 'secret', 'create', '/own', 'mine', 'sasl:bob:cdrwa');
      expect(await shell('bob', 'secret', 'get', '/own')).toMatch(/^mine$/m);
      await shell('root', 'r', 'set', '/own', 'changed');
      expect(await shell('bob', 'secret', 'get', '/own')).toMatch(/^changed$/m);
    }, 60_000);

    it('is rejected with a wrong password', async () => {
      const output = await shell('bob', 'wrong', 'get', '/');
      expect(output).toContain('KeeperErrorCode = AuthFailed for /');
    }, 60_000);
  });
