/** Our cluster alone, with many runs that wait for timers which are due at the same time. */
import { pause } from '#tests/cluster/harness.ts';
import type { Ours } from '../calls/ours.ts';
import { residentBytes, withDescendants } from '../coord/process-tree.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import type { Figure } from '../report.ts';
import { runAll } from './contender.ts';
import { startOurCluster } from './ours.ts';

const MIB = 1024 * 1024;
const SETTLING_MS = 5000;
const IDLE_MS = 10_000;
/** `workflow.describe` visits every run, so frequent requests would add to the load. */
const POLL_MS = 500;

/** `dueSeconds` after the first start, all timers are due. Everything else must fit before that. */
export async function measureWaiting(runs: number, dueSeconds: number): Promise<Figure[]> {
  const ours = await startOurCluster();
  const { client, cluster } = ours;
  const figures: Figure[] = [];
  const add = (what: string, unit: string, value: number, empty?: number) => {
    const peers = empty === undefined ? {} : { peers: { 'without runs': [empty] } };
    figures.push({ what, unit, values: [value], ...peers });
    console.error(`${what}: ${value.toFixed(1)} ${unit}`);
  };
  const describe = () => client.request('workflow.describe', { workflow: 'waiting' });
  try {
    const empty = await measureIdle(ours);
    const dueAtMs = Date.now() + dueSeconds * 1000;
    const startSeconds = await time(async () => {
      await runAll(runs, (n) => client.start('waiting', String(n), dueAtMs));
      while ((await describe()).states.asleep !== runs && Date.now() < dueAtMs)
        await pause(POLL_MS);
    });
    add(`${runs.toLocaleString('en-US')} waiting runs: started`, '/s', runs / startSeconds);
    const full = await measureIdle(ours);
    for (const [what, value] of Object.entries(full.memoryMiB))
      add(`  memory of ${what}`, 'MiB', value, empty.memoryMiB[what]);
    add('  cpu time of all processes while idle', 'ms/s', full.cpuMs, empty.cpuMs);

    await cluster.kill(await cluster.leadingMaster());
    const failoverSeconds = await time(() => client.getRun('waiting', '0'));
    add('  from kill -9 of the leading master to an answer', 's', failoverSeconds);
    const { asleep = 0 } = (await describe()).states;
    if (Date.now() > dueAtMs) throw new Error('the timers were due too early: raise --due-seconds');
    if (asleep !== runs) throw new Error(`after the failover, ${asleep} of ${runs} runs wait`);

    await pause(dueAtMs - Date.now());
    const dueToEndSeconds = await time(async () => {
      while ((await describe()).runs.active !== undefined) await pause(POLL_MS);
    });
    add('  from all timers being due to the last end', 's', dueToEndSeconds);
    const left = (await describe()).runs;
    if (Object.keys(left).length > 0) throw new Error(`not ended: ${JSON.stringify(left)}`);
    return figures;
  } finally {
    await ours.stop();
  }
}

/** The cpu time is in ms for each second. */
async function measureIdle({ cluster, listPids }: Ours) {
  await pause(SETTLING_MS);
  const pids = listPids();
  const beforeMs = cpuTimeMs(pids);
  await pause(IDLE_MS);
  const cpuMs = (1000 * (cpuTimeMs(pids) - beforeMs)) / IDLE_MS;
  const leader = await cluster.leadingMaster();
  const agent = cluster.pidOf('agent-1')!;
  const read = (name: string) => residentBytes([cluster.pidOf(name)!]) / MIB;
  const memoryMiB: Record<string, number> = {
    'the leading master': read(leader),
    'the other master': read(leader === 'master-1' ? 'master-2' : 'master-1'),
    'the leading coord': read(await cluster.leadingCoord()),
    "the worker, with the agent's helpers":
      residentBytes(withDescendants([agent]).filter((pid) => pid !== agent)) / MIB,
  };
  return { cpuMs, memoryMiB };
}

/** Returns the time of `run` in seconds. */
async function time(run: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await run();
  return (performance.now() - startedMs) / 1000;
}
