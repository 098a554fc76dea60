/**
 * Runs ZooKeeper's unmodified C client, through its shell and load generator, against a mesozoo
 * ensemble.
 */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { InteractiveProcess } from './support/interactive.ts';
import { cClientDirectory } from './support/third-party-clients.ts';

const TIMEOUT_MS = 180_000;

describe("ZooKeeper's C client", () => {
  let cluster: TestCluster;
  let servers: string[];
  let programs: InteractiveProcess[] = [];
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0 });
    servers = cluster.zookeeperAddresses.map(({ host, port }) => `${host}:${port}`);
  }, TIMEOUT_MS);
  afterEach(async () => {
    await Promise.all(programs.map((program) => program.stop()));
    programs = [];
  });
  afterAll(() => cluster?.stop());

  function start(name: string, ...args: string[]): InteractiveProcess {
    const program = new InteractiveProcess(`${cClientDirectory}/${name}`, args);
    programs.push(program);
    return program;
  }

  /** Starts a shell, which connects to the first server in the list that accepts it. */
  async function shell(addresses: readonly string[]): Promise<InteractiveProcess> {
    const program = start('cli_mt', '-h', addresses.join());
    await program.waitFor('Got a new session id: 0x');
    return program;
  }

  /** Types each command, and waits for the expected parts of its output in order. */
  async function expectOutputs(
    program: InteractiveProcess,
    ...steps: readonly (readonly [string, ...string[]])[]
  ): Promise<void> {
    for (const [command, ...expected] of steps) {
      program.type(command);
      for (const part of expected) await program.waitFor(part);
    }
  }

  it(
    'creates, reads, writes and deletes',
    async () => {
      const client = await shell(servers);
      await expectOutputs(
        client,
        ['create /c', '[/c]: rc = 0\n', 'name = /c\n'],
        ['create /c', '[/c]: rc = -110\n'],
        ['create /none/child', '[/none/child]: rc = -101\n'],
        ['create +s /c/s-', 'name = /c/s-0000000000\n'],
        ['create2 +e /c/e', 'name = /c/e\n', 'version=0\taversion=0\n', 'ephemeralOwner = '],
        ['create +e /c/e/child', '[/c/e/child]: rc = -108\n'],
        ['create +c /c/container', 'name = /c/container\n'],
        ['create +t=3600000 /c/ttl', 'name = /c/ttl\n'],
        ['get /c', '/c: rc = 0\n', ' value_len = 3\n', 'new\n'],
        ['set /c changed', '/c: rc = 0 Stat:\n', 'version=1\taversion=0\n'],
        ['get /c', ' value_len = 7\n', 'changed\n'],
        ['ls /c', '/c: rc = 0\n', '\tcontainer\n', '\te\n', '\ts-0000000000\n', '\tttl\n'],
        ['ls2 /c/e', '/c/e: rc = 0\n', 'ephemeralOwner = '],
        ['exists /none', 'Error -101 for /none\n'],
        ['sync /c', '[/c]: rc = 0\n'],
        ['delete /c', '/c: rc = -111\n'],
        ['delete /c/ttl', '/c/ttl: rc = 0\n'],
        ['get /c/ttl', '/c/ttl: rc = -101\n'],
        ['get /zookeeper/quota', '/zookeeper/quota: rc = 0\n'],
      );
      client.type('quit');
      expect(await client.waitForExit()).toBe(0);
      const later = await shell(servers);
      await expectOutputs(later, ['sync /c', 'rc = 0\n'], ['get /c/e', '/c/e: rc = -101\n']);
    },
    TIMEOUT_MS,
  );

  it(
    'fails to authenticate with an unknown scheme',
    async () => {
      const client = await shell(servers);
      await expectOutputs(client, ['addauth none x', 'Authentication failure. Shutting down...\n']);
    },
    TIMEOUT_MS,
  );

  it(
    'runs the load generator',
    async () => {
      const load = start('load_gen', servers.join(), '/load', '500');
      for (let round = 0; round < 3; round += 1)
        for (const phase of ['write', 'read', 'delete'])
          await load.waitFor(`Starting the ${phase} cycle for path /load\n`);
      await load.stop();
      const cleanup = start('load_gen', servers.join(), '/load', 'clean');
      await cleanup.waitFor('Successfully deleted a subtree starting at /load');
      expect(await cleanup.waitForExit()).toBe(0);
    },
    TIMEOUT_MS,
  );

  // Must be the last test, because it kills a member.
  it(
    'keeps its session and watches when it moves to another member',
    async () => {
      // Wait until the first member serves, so that the moving client connects to it.
      await shell(servers.slice(0, 1));
      const moving = await shell(servers);
      const writer = await shell(servers.slice(1));
      await expectOutputs(
        moving,
        ['create /moving', 'name = /moving\n'],
        ['create +e /moving/own', 'name = /moving/own\n'],
        ['get /moving', '/moving: rc = 0\n'],
        ['wexists /moving/later', 'Error -101'],
        ['ls /moving/own', '/moving/own: rc = 0\n'],
      );
      await cluster.kill('coord-1');
      await moving.waitFor('state = CONNECTING_STATE\n');
      const meanwhile = await moving.waitFor('state = CONNECTED_STATE\n');
      expect(meanwhile).not.toContain('EXPIRED');
      await expectOutputs(writer, ['set /moving x', 'rc = 0'], ['create /moving/later', 'rc = 0']);
      const changed = await moving.waitFor(
        'CHANGED_EVENT state = CONNECTED_STATE for path /moving\n',
      );
      expect(changed).not.toContain('Got a new session id');
      await moving.waitFor('CREATED_EVENT state = CONNECTED_STATE for path /moving/later\n');
      await expectOutputs(writer, ['sync /moving', 'rc = 0'], ['get /moving/own', 'rc = 0']);
      await expectOutputs(writer, ['delete /moving/own', 'rc = 0']);
      await moving.waitFor('DELETED_EVENT state = CONNECTED_STATE for path /moving/own\n');
    },
    TIMEOUT_MS,
  );
});
