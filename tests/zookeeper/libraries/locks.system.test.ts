/**
 * Tests mutual exclusion of Curator and kazoo locks when the holder's coord is partitioned from the
 * others. The holder must learn of its disconnection before the next client acquires the lock.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { InteractiveProcess } from '../support/interactive.ts';
import { curatorClassPath, python } from '../support/third-party-clients.ts';

const TIMEOUT_MS = 120_000;
const here = import.meta.dirname;
// Java compiles the source on each run. Disabling the optimizing JIT halves that time.
const java = ['java', '-XX:TieredStopAtLevel=1', '-cp', curatorClassPath] as const;
const programs = {
  Curator: [...java, join(here, 'Locks.java')],
  kazoo: [python, join(here, 'locks.py')],
} as const;

/**
 * Returns the time from the first client's release to the second's acquisition. It is negative if
 * both held the lock.
 */
async function readLockFreeMs(program: InteractiveProcess): Promise<number> {
  await program.waitFor('free for ');
  return Number(await program.waitFor(' ms'));
}

/** After `cut`, the server receives nothing, and the client everything except the close. */
async function startOneWayRelay(server: { host: string; port: number }) {
  let isCut = false;
  const relay = createServer((client) => {
    const upstream = connect(server);
    client.on('data', (bytes) => isCut || upstream.write(bytes));
    upstream.on('data', (bytes) => client.write(bytes));
    client.on('close', () => upstream.destroy());
    upstream.on('close', () => isCut || client.end());
    for (const socket of [client, upstream]) socket.on('error', () => socket.destroy());
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void relay.close());
  const cut = () => {
    isCut = true;
  };
  return { address: `127.0.0.1:${(relay.address() as AddressInfo).port}`, cut };
}

describe("a lock never has two holders when the holder's coord", () => {
  let cluster: TestCluster;
  let running: InteractiveProcess[] = [];
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0, relays: true });
  }, TIMEOUT_MS);
  afterEach(async () => {
    for (const relay of cluster.relays) relay.heal();
    await Promise.all(running.map((program) => program.stop()));
  });
  afterAll(() => cluster?.stop());

  it(
    'no longer hears the holder, but has a watch event for it',
    async () => {
      const [first, second] = cluster.zookeeperAddresses;
      const relay = await startOneWayRelay(first!);
      const [program, ...args] = programs.Curator;
      const servers = [relay.address, `${second!.host}:${second!.port}`];
      const curator = new InteractiveProcess(program, [...args, ...servers, '/one-way', '6000']);
      running = [curator];
      await curator.waitFor('waits\n');
      relay.cut();
      expect(await readLockFreeMs(curator)).toBeGreaterThan(0);
    },
    TIMEOUT_MS,
  );

  it.each([
    ['is a partitioned follower', 'follows', 'pauseTraffic'],
    ['is a follower that can receive but not send', 'follows', 'pauseOutbound'],
    ['is a partitioned leader', 'leads', 'pauseTraffic'],
  ] as const)(
    '%s',
    async (_title, role, cut) => {
      await cluster.waitUntilHealthy();
      const leader = Number((await cluster.leadingCoord()).slice(-1));
      const victim = role === 'leads' ? leader : (leader % 3) + 1;
      const servers = cluster.zookeeperAddresses.map(({ host, port }) => `${host}:${port}`);
      const [holderServer] = servers.splice(victim - 1, 1);
      // The shortest session timeout leaves the smallest gap between two holders.
      const timeoutMs = String(limits.sessionTimeoutMinMs);
      running = Object.entries(programs).map(([name, [program, ...args]]) => {
        const path = `/${role}-${cut}-${name}`;
        return new InteractiveProcess(program, [
          ...args,
          holderServer!,
          servers.join(),
          path,
          timeoutMs,
        ]);
      });
      await Promise.all(running.map((program) => program.waitFor('waits\n')));
      cluster.relays[victim - 1]![cut]();
      const [curatorMs, kazooMs] = await Promise.all(running.map(readLockFreeMs));
      expect(curatorMs).toBeGreaterThan(0);
      expect(kazooMs).toBeGreaterThan(0);
    },
    TIMEOUT_MS,
  );
});
