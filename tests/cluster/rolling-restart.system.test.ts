/**
 * Restarts one coord after another gracefully while clients write and read. No client may see a
 * failure.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { pause, startCluster, type TestCluster } from './harness.ts';
import { SessionLoad } from './session-load.ts';
import { SessionlessLoad } from './sessionless-load.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 0 });
}, 120_000);
afterAll(() => cluster.stop());

it('coords are restarted one after another without a failed request', async () => {
  const load = await SessionLoad.start(cluster, {
    parent: '/rolling',
    members: [0, 1, 2],
    clientsPerMember: 2,
    natsClients: 2,
  });
  const sessionless = await SessionlessLoad.start(cluster, { parent: '/rolling', workers: 100 });
  await pause(1000);
  const gaps: string[] = [];
  for (const member of [1, 2, 3]) {
    const processName = `coord-${member}`;
    const leaderSuffix = (await cluster.leadingCoord()) === processName ? ', the leader' : '';
    const [fromMs, before] = [performance.now(), load.acknowledged.length];
    const exitCount = cluster.exits.length;
    cluster.signal(processName, 'SIGTERM');
    while (cluster.exits.length === exitCount) await pause(10);
    await load.waitUntilServing(member);
    await pause(1000);
    const gapMs = Math.round(load.longestGapMs(fromMs, performance.now()));
    gaps.push(`${processName}${leaderSuffix}: longest time without a write ${gapMs} ms`);
    await expect.poll(() => load.acknowledged.length).toBeGreaterThan(before);
  }
  await sessionless.stop();
  await load.stop();
  console.log([...gaps, `${sessionless.completed} sessionless requests`].join('\n'));

  expect(cluster.exits.map(({ name, status }) => `${name}: ${status}`)).toEqual(
    [1, 2, 3].map((member) => `coord-${member}: exit code 0`),
  );
  expect(load.failures).toEqual([]);
  expect(sessionless.failures).toEqual([]);
  expect(sessionless.completed).toBeGreaterThan(100);
  expect(load.acknowledged.length).toBeGreaterThan(100);
  expect(await load.findMissingPaths()).toEqual([]);
}, 180_000);
