/**
 * Kills (-9) and pauses the processes of a real cluster under load. Acknowledged writes must
 * survive, every task must finish and run exactly once, and the cluster must resume. Recovery times
 * are printed, not asserted.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { pause, startCluster, type TestCluster } from './harness.ts';
import { Load, type Recovery } from './load.ts';

const PAUSE_MS = 5000;
/** In the short form only. Writers that never pause take all cpu time from the tests beside them. */
const WRITE_PAUSE_MS = 20;

/** Defines one test for each kind of process, on one cluster. */
export function testProcessFault(faultName: 'killed with -9' | 'paused', isLong: boolean): void {
  let cluster: TestCluster;
  const times: { readonly fault: string; readonly recovery: Recovery }[] = [];

  beforeAll(async () => {
    cluster = await startCluster({ closesSessions: true });
  }, 120_000);
  afterAll(async () => {
    for (const { fault, recovery } of times) {
      const [write, launch] = [recovery.writeMs, recovery.launchMs].map((ms) => Math.round(ms));
      console.log(`${fault}: next write after ${write} ms, next launch after ${launch} ms`);
    }
    await cluster.stop();
  });

  const victims: readonly [string, () => Promise<string> | string][] = [
    ['the leading coord', () => cluster.leadingCoord()],
    ['the leading master', () => cluster.leadingMaster()],
    ['an agent', () => 'agent-1'],
    ['nats-server', () => 'nats'],
  ];

  it.each(victims)(
    `loses nothing when %s is ${faultName} under load`,
    async (target, findVictim) => {
      await cluster.waitUntilHealthy();
      const name = `${target}-${faultName}`.replace(/\W+/g, '-');
      const load = await Load.start(await cluster.client(), {
        name,
        directory: cluster.directory,
        ...(!isLong && { pauseMs: WRITE_PAUSE_MS }),
      });
      await Promise.all([pause(1000), load.waitForAcknowledged(100, 2)]);
      const processName = await findVictim();
      const exitsBefore = cluster.exits.length;
      const faultMs = performance.now();
      if (faultName === 'paused') {
        cluster.signal(processName, 'SIGSTOP');
        setTimeout(() => cluster.signal(processName, 'SIGCONT'), PAUSE_MS);
      } else cluster.signal(processName, 'SIGKILL');
      const recovery = await load.waitForRecovery(faultMs);
      times.push({ fault: `${target} (${processName}) ${faultName}`, recovery });
      // Wait past the end of the pause: the resumed process must not change any result.
      await pause(faultName === 'paused' ? PAUSE_MS : 1000);
      await load.stop();
      await cluster.waitUntilHealthy();

      const exited = cluster.exits.slice(exitsBefore).map((exit) => `${exit.name} ${exit.status}`);
      expect(exited).toEqual(faultName === 'paused' ? [] : [`${processName} SIGKILL`]);
      expect(load.acknowledgedPaths.length).toBeGreaterThan(100);
      expect(load.acknowledgedTasks.length).toBeGreaterThan(2);
      expect(await load.findMissingPaths()).toEqual([]);
      const finalStates = await load.waitForFinalStates();
      for (const [taskId, task] of finalStates)
        expect({ taskId, ...task }).toMatchObject({ state: 'TASK_FINISHED', exitCode: 0 });
      const runs = readFileSync(load.runsFile, 'utf8').trim().split('\n');
      expect(runs).toHaveLength(new Set(runs).size);
      expect(runs).toHaveLength(finalStates.size);
    },
    180_000,
  );
}
