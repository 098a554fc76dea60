/**
 * Locks of Curator and kazoo, held by a client whose coord loses the others: the holder must have heard that its
 * connection is gone before the next one is let in.
 */
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { limits } from '../../../protocol/core/limits.ts';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { curatorClassPath, foreignClientsMissing, python } from '../support/foreign-clients.ts';
import { Interactive } from '../support/interactive.ts';

const LIMIT_MS = 120_000;
const here = import.meta.dirname;
// Java compiles it first: without the slower of its compilers that takes half the time.
const java = ['java', '-XX:TieredStopAtLevel=1', '-cp', curatorClassPath] as const;
const programs = {
  Curator: [...java, join(here, 'Locks.java')],
  kazoo: [python, join(here, 'locks.py')],
} as const;

/** From when the first client has let go to when the second was let in; negative where both held the lock. */
async function freeForMs(program: Interactive): Promise<number> {
  await program.until('free for ');
  return Number(await program.until(' ms'));
}

describe.skipIf(foreignClientsMissing !== undefined)(
  'a lock whose holder is at a coord that',
  () => {
    let cluster: TestCluster;
    let running: Interactive[] = [];
    beforeAll(async () => {
      cluster = await startCluster({ masters: 1, agents: 0, relays: true });
    }, LIMIT_MS);
    afterEach(async () => {
      for (const relay of cluster.relays) relay.mend();
      await Promise.all(running.map((program) => program.stop()));
    });
    afterAll(() => cluster?.stop());

    it.each([
      ['follows, and is cut off', 'follows', 'silence'],
      ['follows, and hears the others, but is not heard', 'follows', 'mute'],
      ['leads, and is cut off', 'leads', 'silence'],
    ] as const)(
      '%s',
      async (_what, role, cut) => {
        await cluster.untilWell();
        const leader = Number((await cluster.leadingCoord()).slice(-1));
        const victim = role === 'leads' ? leader : (leader % 3) + 1;
        const servers = cluster.zookeeperAddresses.map(({ host, port }) => `${host}:${port}`);
        const [holders] = servers.splice(victim - 1, 1);
        // Where sessions are shortest there is the least time between two holders.
        const timeoutMs = String(limits.sessionTimeoutMinMs);
        running = Object.entries(programs).map(([name, [program, ...args]]) => {
          const path = `/${role}-${cut}-${name}`;
          return new Interactive(program, [...args, holders!, servers.join(), path, timeoutMs]);
        });
        await Promise.all(running.map((program) => program.until('waits\n')));
        cluster.relays[victim - 1]![cut]();
        const [curatorMs, kazooMs] = await Promise.all(running.map(freeForMs));
        expect(curatorMs).toBeGreaterThan(0);
        expect(kazooMs).toBeGreaterThan(0);
      },
      LIMIT_MS,
    );
  },
);
