/**
 * `npm run bench -- queue`: a long queue of separate tasks that fit on no agent. Measures the
 * servers' memory, `mesozoo ps`, and a failover to a warm standby.
 */
import { getHttpPort } from '../../supervisor/config/http-ports.ts';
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

await compareReleases(options, async (cluster) => {
  const startedMs = performance.now();
  await fillQueue(cluster);
  const rate = queued / ((performance.now() - startedMs) / 1000);
  const ps: number[] = [];
  while (ps.length < PS_ROUNDS) ps.push((await cluster.release.command('ps')).wallMs / 1000);
  await waitForWarmStandby(cluster);
  const leader = await cluster.findLeaderPid();
  const standby = cluster.listPids(/^master-/).filter((pid) => pid !== leader);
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

/** A standby reads the new tasks every 20 s, and reports how many it has. */
async function waitForWarmStandby(cluster: MeasuredCluster): Promise<void> {
  const { portOffset = 0 } = cluster.data.readProcesses();
  const readPreloaded = async (port: number) => {
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    return Number(/^mesozoo_master_preloaded_records\S* (\d+)/m.exec(metrics)?.[1] ?? 0);
  };
  const [leader] = /\d+/.exec((await cluster.readState()).leader.masterId)!;
  const port = getHttpPort('master', leader === '1' ? 2 : 1, portOffset);
  await waitFor('the standby', async () => (await readPreloaded(port)) >= queued, 500);
}
