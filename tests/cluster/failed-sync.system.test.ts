/**
 * A coord exits immediately when a sync fails, and reports the cause. The cluster keeps
 * serving and loses nothing.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { pause, startCluster, type TestCluster } from './harness.ts';
import { SessionLoad } from './session-load.ts';

const originalNodeOptions = process.env.NODE_OPTIONS;
let cluster: TestCluster;
beforeAll(async () => {
  const preload = new URL('failing-sync.mjs', import.meta.url).pathname;
  process.env.NODE_OPTIONS = `${originalNodeOptions ?? ''} --import=${preload}`;
  cluster = await startCluster({ masters: 1, agents: 0 });
}, 120_000);
afterAll(async () => {
  if (originalNodeOptions === undefined) delete process.env.NODE_OPTIONS;
  else process.env.NODE_OPTIONS = originalNodeOptions;
  await cluster.stop();
});

describe('a coord whose sync fails once', () => {
  it.each([
    ['leads', true],
    ['follows', false],
  ])(
    'exits without writing anything more if it %s',
    async (role, leads) => {
      await cluster.waitUntilHealthy();
      const load = await SessionLoad.start(cluster, {
        parent: `/${role}`,
        members: [0, 1, 2],
        clientsPerMember: 1,
        natsClients: 1,
      });
      await pause(500);
      const leader = await cluster.leadingCoord();
      const victim = leads ? leader : leader === 'coord-1' ? 'coord-2' : 'coord-1';
      const [exitCount, before] = [cluster.exits.length, load.acknowledged.length];
      const data = join(cluster.directory, victim);
      writeFileSync(join(data, 'fail-next-sync'), '');
      while (cluster.exits.length === exitCount) await pause(10);
      await cluster.waitUntilHealthy();
      await load.waitUntilServing(Number(victim.slice(-1)));
      await pause(500);
      await expect.poll(() => load.acknowledged.length).toBeGreaterThan(before + 10);
      await load.stop();

      expect(cluster.exits.slice(exitCount)).toMatchObject([
        { name: victim, status: 'exit code 74', reason: expect.stringContaining('DISK_FAILED') },
      ]);
      expect(existsSync(join(data, 'written-after-failure'))).toBe(false);
      expect(load.failures).toEqual([]);
      expect(await load.findMissingPaths()).toEqual([]);
    },
    120_000,
  );
});
