/**
 * Injects faults, each once, into a container cluster under load. Downtimes are printed, not asserted.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '#simulation/core/random.ts';
import { isLong } from '../long-form.ts';
import { openDocker } from '../prerequisites/docker.ts';
import { ContainerCluster, chaosDirectory } from './compose/cluster.ts';
import { faults } from './faults/table.ts';
import { TimeSeries } from './load/series.ts';
import { formatRound } from './report/summary.ts';
import { runRound } from './runner/round.ts';

/** Only the long form injects these, because the system tier has a similar fault in the place named. */
const LONG_FORM_FAULTS = new Set([
  'coord-stopped', // tests/cluster/rolling-restart.system.test.ts
  'coord-paused', // tests/cluster/pauses.system.test.ts
  'coord-cut-off', // coord-disconnected, coord-deaf and coord-mute
  'master-stopped', // master-killed
  'master-paused', // tests/cluster/pauses.system.test.ts
  'agent-stopped', // agent-killed
  'nats-stopped', // nats-majority-stopped
]);
const selected = faults.filter(({ name }) => isLong || !LONG_FORM_FAULTS.has(name));

afterAll(await openDocker());

describe('a cluster of containers', () => {
  const random = new SeededRandom('short form');
  const series = new TimeSeries(performance.now());
  const lines: string[] = [];
  let cluster: ContainerCluster;
  let broken: Error | undefined;

  beforeAll(async () => {
    cluster = await ContainerCluster.start();
  }, 300_000);
  afterAll(async () => {
    console.log(lines.join('\n'));
    await cluster?.stop();
  }, 60_000);

  it.each(selected.map((fault) => [fault.description, fault] as const))(
    'loses nothing and runs nothing twice when %s',
    async (_what, fault) => {
      if (broken !== undefined) throw broken;
      const { name } = fault;
      const result = await runRound({
        cluster,
        fault,
        name,
        random: random.fork(name),
        series,
      }).catch(async (error: Error) => {
        broken = new Error(`the cluster did not recover from ${name}`, { cause: error });
        await cluster.saveLogs(join(chaosDirectory, `logs-${name}`));
        throw error;
      });
      lines.push(formatRound(result));
      expect(result.violations).toEqual([]);
      expect(result.acknowledgedWrites).toBeGreaterThan(100);
      expect(result.acknowledgedTasks).toBeGreaterThan(10);
    },
    240_000,
  );
});
