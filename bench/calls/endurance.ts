/** Our cluster alone: a large backlog, a long time at full rate, and other users meanwhile. */
import { pause } from '#tests/cluster/harness.ts';
import { residentBytes } from '../coord/process-tree.ts';
import { median } from '../load/histogram.ts';
import type { Figure } from '../report.ts';
import { loads, runCalls } from './loads.ts';
import { type Ours, startOurs } from './ours.ts';

const MIB = 1024 * 1024;
const SUBMITTED_AT_ONCE = 5000;

const toFigure = (what: string, unit: string, ...values: number[]): Figure => ({
  what,
  unit,
  values,
});

async function withCluster(measure: (ours: Ours) => Promise<Figure[]>): Promise<Figure[]> {
  const ours = await startOurs({ coords: 3, masters: 2 });
  try {
    return await measure(ours);
  } finally {
    await ours.stop();
  }
}

async function readMemoryMiB({ cluster }: Ours): Promise<{ master: number; coord: number }> {
  const read = (name: string) => residentBytes([cluster.pidOf(name)!]) / MIB;
  return { master: read(await cluster.leadingMaster()), coord: read(await cluster.leadingCoord()) };
}

/** Returns the median time of `run` in ms. */
async function time(run: () => Promise<unknown>, count: number): Promise<number> {
  const timesMs: number[] = [];
  for (let round = 0; round < count; round++) {
    const startedMs = performance.now();
    await run();
    timesMs.push(performance.now() - startedMs);
    await pause(20);
  }
  return median(timesMs);
}

/** Queues the calls while no worker runs, kills the leading master, and then lets them run. */
export function measureBacklog(calls: number): Promise<Figure[]> {
  return withCluster(async (ours) => {
    const { client, cluster } = ours;
    const nats = await cluster.client();
    const scale = (count: number) =>
      nats.request('mz.service.scale', JSON.stringify({ name: 'worker', count }), {
        timeout: 30_000,
      });
    await scale(0);
    await pause(3000);
    let last = { taskId: '' };
    const submitMs = await time(async () => {
      for (let from = 0; from < calls; from += SUBMITTED_AT_ONCE) {
        const submit = (_: unknown, index: number) => client.call('noop', { n: from + index });
        last = (await Promise.all(Array.from({ length: SUBMITTED_AT_ONCE }, submit))).at(-1)!;
      }
    }, 1);
    const memory = await readMemoryMiB(ours);
    await cluster.kill(await cluster.leadingMaster());
    const failoverMs = await time(() => client.get(last), 1);
    await scale(1);
    const drainMs = await time(() => client.result(last), 1);
    const what = `a backlog of ${calls.toLocaleString('en-US')}`;
    return [
      toFigure(`${what}: submitted`, '/s', (1000 * calls) / submitMs),
      toFigure('  memory of the leading master', 'MiB', memory.master),
      toFigure('  memory of the leading coord', 'MiB', memory.coord),
      toFigure('  from kill -9 of that master to an answer', 's', failoverMs / 1000),
      toFigure('  worked off', '/s', (1000 * calls) / drainMs),
    ];
  });
}

/** The values of each figure are those of ten consecutive periods, so the range shows any growth. */
export function measureEndurance(seconds: number): Promise<Figure[]> {
  return withCluster(async (ours) => {
    const periods: { perSecond: number; master: number; coord: number }[] = [];
    for (let period = 0; period < 10; period++) {
      const untilMs = performance.now() + seconds * 100;
      const calls = await runCalls(ours.run, loads.noop, () => performance.now() < untilMs);
      periods.push({ perSecond: (10 * calls) / seconds, ...(await readMemoryMiB(ours)) });
      console.error(JSON.stringify(periods.at(-1)));
    }
    const list = (field: keyof (typeof periods)[number]) => periods.map((one) => one[field]);
    return [
      toFigure(`${seconds} s at full rate`, '/s', ...list('perSecond')),
      toFigure('  memory of the leading master', 'MiB', ...list('master')),
      toFigure('  memory of the leading coord', 'MiB', ...list('coord')),
    ];
  });
}

/** Times a command and a write to a znode, on an idle cluster and beside calls at full rate. */
export function measureNeighbours(rounds: number): Promise<Figure[]> {
  return withCluster(async (ours) => {
    const { client, cluster } = ours;
    const nats = await cluster.client();
    const znode = JSON.stringify({ path: '/bench', data: 'x' });
    await nats.request('mz.znode.create', znode);
    const neighbours = {
      'a command beside calls': async () => {
        await client.wait(
          await client.submit({ name: 'job', command: 'true', resources: { cpus: 0.1 } }),
        );
      },
      'a write to a znode beside calls': () => nats.request('mz.znode.set', znode),
    };
    const figures: Figure[] = [];
    for (const [what, run] of Object.entries(neighbours)) {
      const [idle, busy] = [[] as number[], [] as number[]];
      for (let round = 0; round < rounds; round++) {
        idle.push(await time(run, 30));
        let isMeasuring = true;
        const load = runCalls(ours.run, loads.noop, () => isMeasuring);
        await pause(1000);
        busy.push(await time(run, 30));
        isMeasuring = false;
        await load;
        await pause(3000);
      }
      figures.push({ what, unit: 'ms', values: busy, peers: { idle } });
    }
    return figures;
  });
}
