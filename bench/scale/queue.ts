/**
 * `npm run bench -- queue`: a long queue of separate tasks that fit on no agent. Measures the
 * servers' memory, `mesozoo ps`, and a failover to a warm standby.
 */
import { defaultTiming } from '../../actors/master/config/options.ts';
import { pause } from '../../tests/cluster/harness.ts';
import { readUsage } from '../idle/process-usage.ts';
import { readOptions } from '../options.ts';
import type { Figure } from '../report.ts';
import { type MeasuredCluster, waitFor } from './measured-cluster.ts';
import { compareReleases, releaseOptions } from './releases.ts';

const options = readOptions({ tasks: { type: 'string', default: '200000' }, ...releaseOptions });
/** The task that measures the failover is the last one, because a master admits only 200,000. */
const queued = Number(options.tasks) - 1;

const IN_FLIGHT = 1000;
const PS_ROUNDS = 3;
const IDLE_CPU_MS_PER_SECOND = 30;

await compareReleases(options, async (cluster) => {
  const startedMs = performance.now();
  await fillQueue(cluster);
  const filledAtMs = performance.now();
  const rate = queued / ((filledAtMs - startedMs) / 1000);
  const ps: number[] = [];
  while (ps.length < PS_ROUNDS) ps.push((await cluster.release.command('ps')).wallMs / 1000);
  const leader = await cluster.findLeaderPid();
  const standby = cluster.listPids(/^master-/).filter((pid) => pid !== leader);
  await waitForWarmStandby(standby[0]!, filledAtMs);
  const figures: Figure[] = [
    { what: `submitting ${options.tasks} tasks`, values: [rate], unit: 'per s' },
    { what: 'memory of the leading master', values: readMemory([leader]), unit: 'MiB' },
    { what: 'memory of the standby', values: readMemory(standby), unit: 'MiB' },
    { what: 'memory of a coord', values: readMemory(cluster.listPids(/^coord-/)), unit: 'MiB' },
    { what: 'mesozoo ps', values: ps, unit: 's' },
  ];
  const nextStart = await cluster.measureNextStart(() => process.kill(leader, 'SIGKILL'));
  const lost = queued - (await cluster.readState()).tasks.TASK_QUEUED;
  return [
    ...figures,
    { what: 'kill -9 of the leader: the next task starts', values: [nextStart], unit: 's' },
    { what: '  tasks that were lost', values: [lost], unit: '' },
    // The first election and the one after the kill are expected.
    { what: 'other changes of leader', values: [cluster.countLeaderships() - 2], unit: '' },
  ];
});
process.exit(0);

async function fillQueue(cluster: MeasuredCluster): Promise<void> {
  const task = { name: 'queued', command: 'true', resources: { cpus: 1000 } };
  let submitted = 0;
  const submitSome = async () => {
    while (submitted < queued)
      await cluster.ask('task.submit', { ...task, idempotencyKey: `${submitted++}` });
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, submitSome));
}

function readMemory(pids: readonly number[]): number[] {
  return pids.map((pid) => readUsage(pid)!.pssMiB);
}

/** Waits until the standby has begun to read the last tasks, and is idle again. */
async function waitForWarmStandby(pid: number, filledAtMs: number): Promise<void> {
  const { standbyScanMs } = defaultTiming;
  await pause(Math.max(0, filledAtMs + standbyScanMs - performance.now()));
  await waitFor('the standby', async () => {
    const before = readUsage(pid)!.cpuMs;
    await pause(1000);
    return readUsage(pid)!.cpuMs - before < IDLE_CPU_MS_PER_SECOND;
  });
}
