/** Kills all processes of the cluster at the same moment, under load, and restarts them. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { pause, startCluster, type TestCluster } from './harness.ts';
import { Load } from './load.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster();
}, 120_000);
afterAll(() => cluster.stop());

it('acknowledged writes and tasks survive a crash of all processes', async () => {
  const load = await Load.start(await cluster.client(), {
    name: 'power',
    directory: cluster.directory,
  });
  await Promise.all([pause(1500), load.waitForAcknowledged(100, 2)]);
  const faultMs = performance.now();
  await cluster.crashAndRestart();
  const { writeMs, launchMs } = await load.waitForRecovery(faultMs);
  console.log(
    `everything killed and started again: next write after ${Math.round(writeMs)} ms, next launch after ${Math.round(launchMs)} ms`,
  );
  await load.stop();
  expect(load.acknowledgedPaths.length).toBeGreaterThan(100);
  expect(await load.findMissingPaths()).toEqual([]);
  const finalStates = await load.waitForFinalStates();
  for (const [taskId, task] of finalStates)
    expect({ taskId, ...task }).toMatchObject({ state: 'TASK_FINISHED', exitCode: 0 });
  const runs = readFileSync(load.runsFile, 'utf8').trim().split('\n');
  expect(runs).toHaveLength(new Set(runs).size);
  expect(runs).toHaveLength(finalStates.size);
  expect(cluster.exits).toEqual([]);
}, 180_000);
