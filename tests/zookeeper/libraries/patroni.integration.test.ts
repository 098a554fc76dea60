/**
 * Runs the leader election of Patroni, a PostgreSQL high-availability manager, through its own
 * ZooKeeper module.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { foreignClientsMissing, python } from '../support/foreign-clients.ts';
import { Interactive } from '../support/interactive.ts';

const LIMIT_MS = 120_000;

/** Waits for the next leader that a member reports. */
async function leaderOf(member: Interactive): Promise<string> {
  await member.until('leader: ');
  return await member.until('\n');
}

describe.skipIf(foreignClientsMissing !== undefined)('Patroni members', () => {
  let cluster: TestCluster;
  const members: Interactive[] = [];
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0 });
  }, LIMIT_MS);
  afterAll(async () => {
    await Promise.all(members.map((member) => member.stop()));
    await cluster?.stop();
  });

  function start(name: string): Interactive {
    const servers = cluster.zookeeperAddresses.map(({ host, port }) => `${host}:${port}`);
    const program = join(import.meta.dirname, 'patroni_member.py');
    const member = new Interactive(python, [program, name, servers.join()]);
    members.push(member);
    return member;
  }

  async function areAllBack(): Promise<boolean> {
    const states = await cluster.coordStates();
    return states.filter(({ isServing }) => isServing).length === 3;
  }

  it(
    'keep their leader when any coord dies, and elect a new one when the leader dies',
    async () => {
      const first = start('first');
      expect(await leaderOf(first)).toBe('first');
      const second = start('second');
      expect(await leaderOf(second)).toBe('first');
      for (const coord of ['coord-1', 'coord-2', 'coord-3']) {
        await cluster.kill(coord);
        cluster.start(coord);
        while (!(await areAllBack()));
      }
      const third = start('third');
      expect(await leaderOf(third)).toBe('first');
      await first.stop();
      expect(await leaderOf(second)).toBe(await leaderOf(third));
    },
    LIMIT_MS,
  );
});
