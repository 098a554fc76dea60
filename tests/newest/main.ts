/**
 * `npm test -- newest [VITEST ARGUMENTS]`: runs the client suites with the newest supported
 * releases. The tests run in a copy of the working tree, in which their NATS client is replaced.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { latestNats } from '../hosts/latest-nats.ts';
import { requirePrerequisites } from '../prerequisites/install.ts';
import { listPrerequisites } from '../prerequisites/table.ts';
import { ensureNpmPackage } from '../support/npm.ts';
import { ensureJars } from '../zookeeper/support/maven.ts';
import { NEWEST } from './versions.ts';

/** Path prefixes below `tests/`. */
const SUITES =
  `zookeeper/java-client zookeeper/c-client zookeeper/node-client zookeeper/support/shell
  zookeeper/sasl zookeeper/tls zookeeper/kerberos/ zookeeper/libraries/ mesos/clients/
  services/discovery/ nats- credentials cluster/public-api cluster/guides cluster/python
  cluster/logins cluster/up. cluster/slurm/commands`
    .split(/\s+/)
    .map((prefix) => `tests/${prefix}`);
const NETWORK_TESTS = ['runtime/net/', 'runtime/nats/', 'runtime/proxy/', 'tests/fuzz/sockets'];
const root = resolve(import.meta.dirname, '../..');
const cache = join(root, 'node_modules/.cache');

/** Shares the third-party programs in the cache, but nothing that is built from our sources. */
function copyWorkingTree(copy: string): void {
  const copyEntries = (directory: string, skipped: RegExp) => {
    const names = readdirSync(join(root, directory)).filter((name) => !skipped.test(name));
    execFileSync('cp', ['-a', ...names, join(copy, directory)], { cwd: join(root, directory) });
  };
  // Tasks of other accounts run our programs too.
  chmodSync(copy, 0o755);
  mkdirSync(join(copy, 'node_modules/.cache'), { recursive: true });
  copyEntries('.', /^(node_modules|\.mesozoo)$/);
  copyEntries('node_modules', /^\.cache$/);
  for (const name of readdirSync(cache).filter((name) => !/^(mesozoo|package)/.test(name)))
    symlinkSync(join(cache, name), join(copy, 'node_modules/.cache', name));
}

/** Below `tests/`, the name `nats` then resolves to nats.js 3. mesozoo itself keeps version 2. */
async function replaceNatsClient(copy: string): Promise<void> {
  const modules = join(copy, 'tests/node_modules');
  cpSync(await ensureNpmPackage(`@nats-io/transport-node@${NEWEST.natsJs}`), modules, {
    recursive: true,
  });
  cpSync(join(import.meta.dirname, 'nats-adapter.mjs'), join(modules, 'nats/index.mjs'));
  writeFileSync(join(modules, 'nats/package.json'), '{"main": "index.mjs"}');
}

const files = globSync(
  [...SUITES, ...NETWORK_TESTS].map((prefix) => `${prefix}*`),
  { cwd: root },
);
await requirePrerequisites('latest nats-server', 'Maven', ...files.flatMap(listPrerequisites));
// The shell needs commons-cli, and TLS needs Netty. The first name keeps the server's cache apart.
const classPath = await ensureJars(
  `org.apache.zookeeper:zookeeper-jute:${NEWEST.zooKeeper}`,
  `org.apache.zookeeper:zookeeper:${NEWEST.zooKeeper}`,
  'commons-cli:commons-cli:1.5.0',
  'io.netty:netty-handler:4.1.138.Final',
  'io.netty:netty-transport-native-epoll:4.1.138.Final',
  'org.slf4j:slf4j-nop:2.0.13',
);

const copy = mkdtempSync(join(tmpdir(), 'mesozoo-newest-'));
// Ctrl-C ends the tests. This process stays to remove the copy.
process.on('SIGINT', () => undefined);
try {
  copyWorkingTree(copy);
  await replaceNatsClient(copy);
  const env = {
    ...process.env,
    PATH: `${copy}/node_modules/.bin:${dirname(latestNats.path)}:${process.env.PATH}`,
    MESOZOO_ZOOKEEPER_CLIENT: globSync(classPath).join(':'),
  };
  const options = { cwd: copy, env, stdio: 'inherit' } as const;
  execFileSync('node', ['scripts/bundle-main.mjs', 'node_modules/.cache/mesozoo'], options);
  execFileSync('node', ['tests/newest/check-versions.ts'], options);
  const args =
    process.argv.length > 2
      ? process.argv.slice(2)
      : ['--maxWorkers=100%', ...SUITES, ...NETWORK_TESTS];
  const vitest = [
    'run',
    '--project=system*',
    '--project=integration*',
    '--project=quick',
    '--project=slow*',
    ...args,
  ];
  process.exitCode = spawnSync('vitest', vitest, options).status ?? 1;
} finally {
  rmSync(copy, { recursive: true, force: true });
}
