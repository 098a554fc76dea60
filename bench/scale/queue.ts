/**
 * `npm run bench -- queue`: a long queue of separate tasks that fit on no agent. Measures the
 * servers' memory, `mesozoo ps`, and failovers to a warm standby. Each measurement has a time
 * limit, so that the run ends even if a release cannot bear the load.
 */
import { defaultTiming } from '#actors/master/config/options.ts';
import { FIRST_SCAN_MS } from '#actors/master/leadership/warm-standby.ts';
import { pause } from '#tests/cluster/harness.ts';
import { readUsage } from '../idle/process-usage.ts';
import { readOptions } from '../options.ts';
import type { Figure } from '../report.ts';
import { type MeasuredCluster, waitFor } from './measured-cluster.ts';
import { compareReleases, releaseOptions } from './releases.ts';
import { INSPECTOR_OPTION, measureRetainedMiB } from './retained-memory.ts';

const options = readOptions({
  tasks: { type: 'string', default: '200000' },
  /** The tasks differ in name, command, environment, size, role, priority and time limit. */
  varied: { type: 'boolean', default: false },
  /** How often each command runs. */
  'command-rounds': { type: 'string', default: '3' },
  failovers: { type: 'string', default: '3' },
  ...releaseOptions,
});
/** The task that measures a failover is the last one, because a master admits only 200,000. */
const queued = Number(options.tasks) - 1;

const IN_FLIGHT = 1000;
const IDLE_CPU_MS_PER_SECOND = 30;
const LIMITS_SECONDS = { submit: 150, command: 30, standby: 60, failover: 60, state: 10 };

process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} ${INSPECTOR_OPTION}`;
await compareReleases(options, async (cluster) => {
  const figures: Figure[] = [];
  const add = (what: string, unit: string, values: readonly number[], limit?: number) => {
    console.error(`  ${what}: ${values.map((value) => value.toFixed(2)).join(', ')} ${unit}`);
    figures.push({ what, unit, values, ...(limit !== undefined && { limit }) });
  };
  const filling = await measureWithin(LIMITS_SECONDS.submit, () => fillQueue(cluster));
  const filledAtMs = performance.now();
  add(`submitting ${options.tasks} tasks`, 's', [filling], LIMITS_SECONDS.submit);
  // A shorter queue would be another load.
  const ifFilled: typeof measureWithin = async (...args) =>
    Number.isFinite(filling) ? measureWithin(...args) : Number.NaN;

  const leader = await ifFilled(LIMITS_SECONDS.state, () => cluster.findLeaderPid());
  const ifLeading: typeof measureWithin = async (...args) =>
    Number.isFinite(leader) ? measureWithin(...args) : Number.NaN;
  const standby = cluster.listPids(/^master-/).filter((pid) => pid !== leader);
  // Otherwise the first commands would share the cpus with the standby's scan of the new tasks.
  await ifLeading(LIMITS_SECONDS.standby, () =>
    waitForWarmStandby(standby[0]!, filledAtMs + defaultTiming.standbyScanMs),
  );

  for (const args of [['status'], ['explain', `${queued}`], ['ps', '--last', '10'], ['ps']]) {
    const limit = LIMITS_SECONDS.command;
    const run = async () => (await cluster.release.commandWithin(limit + 1, ...args)).wallMs / 1000;
    const values: number[] = [];
    while (values.length < Number(options['command-rounds']) && values.every(Number.isFinite))
      values.push(await ifFilled(limit, run));
    if (values.length > 0) add(`mesozoo ${args.join(' ')}`, 's', values, limit);
  }

  const readMemory = (pids: readonly number[]) =>
    pids.map((pid) => (Number.isFinite(leader) && readUsage(pid)?.pssMiB) || Number.NaN);
  add('resident memory of the leading master', 'MiB', readMemory([leader]));
  add('resident memory of the standby', 'MiB', readMemory(standby));
  add('resident memory of a coord', 'MiB', readMemory(cluster.listPids(/^coord-/)));
  const readRetained = async (pid: number) => {
    const { name } = cluster.data.readProcesses().children.find((child) => child.pid === pid)!;
    return measureRetainedMiB(pid, cluster.data.logPath(name));
  };
  for (const [who, pid] of [
    ['the standby', standby[0]!],
    ['the leading master', leader],
  ] as const) {
    const retained = await ifLeading(LIMITS_SECONDS.state, () => readRetained(pid));
    add(`retained memory of ${who}`, 'MiB', [Number.isFinite(retained) ? retained : Number.NaN]);
  }
  // The first election is expected.
  add('changes of leader before the kill', '', [cluster.countLeaderships() - 1]);

  const nextStarts: number[] = [];
  while (nextStarts.length < Number(options.failovers) && nextStarts.every(Number.isFinite)) {
    const pid =
      nextStarts.length === 0
        ? leader
        : await measureWithin(LIMITS_SECONDS.standby, () => waitForRestartedMaster(cluster));
    const measure = () => cluster.measureNextStart(() => process.kill(pid, 'SIGKILL'));
    nextStarts.push(
      Number.isFinite(pid) ? await measureWithin(LIMITS_SECONDS.failover, measure) : Number.NaN,
    );
  }
  add('kill -9 of the leader: the next task starts', 's', nextStarts, LIMITS_SECONDS.failover);
  const lost = await ifLeading(
    LIMITS_SECONDS.state,
    async () => queued - (await cluster.readState()).tasks.TASK_QUEUED,
  );
  add('  tasks that were lost', '', [Number.isFinite(lost) ? lost : Number.NaN]);
  return figures;
});
process.exit(0);

/**
 * Returns the result of `measure`, or else the seconds that it took. Returns Infinity at the limit,
 * and NaN if it fails.
 */
async function measureWithin(
  limitSeconds: number,
  measure: () => Promise<unknown>,
): Promise<number> {
  const startedMs = performance.now();
  try {
    const result = await Promise.race([
      measure(),
      pause(limitSeconds * 1000).then(() => Number.POSITIVE_INFINITY),
    ]);
    return typeof result === 'number' ? result : (performance.now() - startedMs) / 1000;
  } catch (error) {
    console.error(error);
    return Number.NaN;
  }
}

async function fillQueue(cluster: MeasuredCluster): Promise<void> {
  let submitted = 0;
  const submitSome = async () => {
    while (submitted < queued) await cluster.ask('task.submit', buildTask(submitted++));
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, submitSome));
}

function buildTask(index: number): object {
  const idempotencyKey = `${index}`;
  if (!options.varied)
    return { name: 'queued', command: 'true', resources: { cpus: 1000 }, idempotencyKey };
  return {
    name: `job-${index}`,
    command: `python run.py --seed ${index}`,
    env: { [`SEED_${index % 5}`]: `${index}` },
    resources: { cpus: 1000 + (index % 7), ...(index % 2 === 1 && { mem: 100 + (index % 11) }) },
    queue: `team-${index % 4}`,
    priority: -(index % 3),
    ...(index % 3 === 0 && { timeoutSeconds: 60 + (index % 1000) }),
    idempotencyKey,
  };
}

/** Waits until the master that was killed is a warm standby again. Returns the leader's pid. */
async function waitForRestartedMaster(cluster: MeasuredCluster): Promise<number> {
  await cluster.waitForCandidates(2);
  const leader = await cluster.findLeaderPid();
  const standby = cluster.listPids(/^master-/).find((pid) => pid !== leader)!;
  await waitForWarmStandby(standby, performance.now() + FIRST_SCAN_MS);
  return leader;
}

/** Waits for the time by which the standby has begun to read the last tasks, and until it is idle. */
async function waitForWarmStandby(pid: number, scanAtMs: number): Promise<void> {
  await pause(Math.max(0, scanAtMs - performance.now()));
  await waitFor('the standby', async () => {
    const before = readUsage(pid)!.cpuMs;
    await pause(1000);
    return readUsage(pid)!.cpuMs - before < IDLE_CPU_MS_PER_SECOND;
  });
}
