/**
 * `npm run bench -- interfaces`: each feature through the interfaces that users call, at a usual size
 * and at ten times that, sorted by the distance from its floor. docs/performance.md has the method.
 * Needs GNU time.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Browser } from 'puppeteer-core';
import { launchBrowser } from '#tests/support/browser.ts';
import { checkOut } from '../checkout.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { formatMedianAndRange, printTable } from '../report.ts';
import { MeasuredCluster } from '../scale/measured-cluster.ts';
import type { Case } from './case.ts';
import { scenarios } from './cases.ts';
import { Clients, type Interface, starts } from './clients.ts';
import { measureUnits, type Unit, units } from './floors.ts';
import { Inputs } from './inputs.ts';
import { readPeakMib, readTreeCpuMs, resetPeaks, waitUntilQuiet } from './meter.ts';
import { type Plan, planCases } from './plan.ts';

interface Sample {
  readonly title: string;
  readonly unit: Unit;
  readonly size: number;
  /** In seconds: the client's, and that of each kind of the cluster's processes. */
  readonly cpuByPart: Readonly<Record<string, number>>;
  readonly cpuSeconds: number;
  readonly floorSeconds: number;
  readonly wallSeconds: number;
  readonly clientMib: number;
  readonly serverMib: number;
}

/** The first runs of the commands build their bundles and code caches. These create no task. */
const WARM_UP =
  'for i in 1 2; do mesozoo ps; mesozoo submit --help; mesozoo service ls; squeue; done';

const options = readOptions({
  rounds: { type: 'string', default: '3' },
  cases: { type: 'string', default: '' },
  scales: { type: 'string', default: '1,10' },
  seed: { type: 'string' },
  installation: { type: 'string' },
  list: { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
});
const rounds = Number(options.rounds);
const scales = options.scales.split(',').map(Number);
const seed = options.seed ?? String(Date.now() % 1_000_000);
const plans = planCases(scenarios, new RegExp(options.cases));
if (![rounds, plans.length, ...scales].every((count) => Number.isInteger(count) && count >= 1)) {
  console.error(
    'usage: npm run bench -- interfaces [--rounds N] [--cases REGEX] [--scales 1,10] [--seed TEXT]',
    '[--installation DIR] [--list] [--json]\n--cases must match a line of --list.',
  );
  process.exit(2);
}
if (options.list) {
  for (const { steps } of plans) for (const { title } of steps) if (title) console.log(title);
  process.exit(0);
}

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
const samples: Sample[] = [];
/** By interface, in ms. Measured once in each round. */
const startCosts = new Map<Interface, number>();
let browser: Promise<Browser> | undefined;
try {
  const installation = resolve(
    options.installation ?? (await checkOut(join(directory, 'checkout'))).directory,
  );
  for (let round = 0; round < rounds; round++) {
    const unitMs = await measureUnits(directory);
    console.error(`Round ${round + 1}, seed ${seed}. The floors:`);
    for (const [unit, meaning] of Object.entries(units))
      console.error(`  ${unit}: ${unitMs[unit as Unit].toPrecision(2)} ms for ${meaning}`);
    startCosts.clear();
    for (const plan of plans)
      for (const scale of scales) {
        const inputs = new Inputs(`${seed}/${round}`, plan.scenario.size * scale);
        await runScenario(installation, plan, inputs, unitMs);
      }
  }
  if (options.json) console.log(JSON.stringify(samples));
  else printSamples();
} finally {
  await (await browser)?.close();
  rmSync(directory, { recursive: true, force: true });
}
process.exit();

/** A case that fails is reported, and the run goes on. */
async function runScenario(
  installation: string,
  { scenario, steps }: Plan,
  inputs: Inputs,
  unitMs: Record<Unit, number>,
): Promise<void> {
  const size = inputs.names.length;
  const cluster = await MeasuredCluster.start(installation);
  const getBrowser = () => (browser ??= launchBrowser());
  const clients = new Clients({ installation, cluster, inputs, getBrowser });
  try {
    await cluster.waitForCandidates(2);
    if (samples.length === 0) await clients.shell(WARM_UP);
    await scenario.prepare?.(clients);
    for (const { title, step } of steps)
      try {
        if (title === undefined) {
          await step.run(clients);
          continue;
        }
        const floorMs = (await measureStart(clients, step.via)) + size * unitMs[step.unit];
        const cost = await measure(cluster, clients, step);
        samples.push({ title, unit: step.unit, size, floorSeconds: floorMs / 1000, ...cost });
        const parts = Object.entries(cost.cpuByPart).map(([part, s]) => `${part} ${s.toFixed(2)}`);
        console.error(`${title}, ${size}: ${cost.cpuSeconds.toFixed(2)} s (${parts.join(', ')})`);
      } catch (error) {
        console.error(`${title ?? step.name}, ${size}: FAILED: ${(error as Error).message}`);
        process.exitCode = 1;
      }
  } finally {
    await cluster.stop();
  }
}

/** The first of the runs may fill a cache. */
async function measureStart(clients: Clients, via: Interface): Promise<number> {
  if (!startCosts.has(via)) {
    const costs: number[] = [];
    while (costs.length < 3) costs.push((await starts[via](clients)).cpuMs);
    startCosts.set(via, median(costs));
  }
  return startCosts.get(via)!;
}

async function measure(cluster: MeasuredCluster, clients: Clients, { run }: Case) {
  const { children } = cluster.data.readProcesses();
  const pids = children.map(({ pid }) => pid);
  await waitUntilQuiet(pids);
  resetPeaks(pids);
  const beforeMs = pids.map(readTreeCpuMs);
  const startedMs = performance.now();
  const client = await run(clients);
  const wallSeconds = (performance.now() - startedMs) / 1000;
  await waitUntilQuiet(pids);
  const cpuByPart: Record<string, number> = { client: client.cpuMs / 1000 };
  for (const [index, { name, pid }] of children.entries()) {
    const kind = name.replace(/-.*/, '');
    cpuByPart[kind] = (cpuByPart[kind] ?? 0) + (readTreeCpuMs(pid) - beforeMs[index]!) / 1000;
  }
  const cpuSeconds = Object.values(cpuByPart).reduce((sum, seconds) => sum + seconds);
  const peaks = { clientMib: client.peakMib, serverMib: readPeakMib(pids) };
  return { cpuByPart, cpuSeconds, wallSeconds, ...peaks };
}

/** One row for each case and size. A case's largest size decides its place. */
function printSamples(): void {
  const getMedian = (all: readonly Sample[], read: (sample: Sample) => number) =>
    median(all.map(read));
  const getRatio = (all: readonly Sample[]) =>
    getMedian(all, ({ cpuSeconds, floorSeconds }) => cpuSeconds / floorSeconds);
  const cases = [...Map.groupBy(samples, ({ title }) => title).values()]
    .map((all) => [...Map.groupBy(all, ({ size }) => size).values()])
    .sort((a, b) => getRatio(b.at(-1)!) - getRatio(a.at(-1)!));
  const rows = cases.flat().map((all) => {
    const { title, size, unit, cpuByPart } = all[0]!;
    const getShare = (part: string) =>
      getMedian(all, (one) => one.cpuByPart[part]! / one.cpuSeconds);
    const [largest] = Object.keys(cpuByPart).sort((a, b) => getShare(b) - getShare(a));
    return [
      title,
      String(size),
      formatMedianAndRange(
        all.map(({ cpuSeconds }) => cpuSeconds),
        's',
      ),
      `${getMedian(all, ({ floorSeconds }) => floorSeconds).toFixed(3)} s (${unit})`,
      `${getRatio(all).toFixed(1)}×`,
      `${largest} ${Math.round(100 * getShare(largest!))} %`,
      `${getMedian(all, ({ wallSeconds }) => wallSeconds).toFixed(2)} s`,
      formatMedianAndRange(
        all.map(({ clientMib }) => clientMib),
        'MiB',
      ),
      formatMedianAndRange(
        all.map(({ serverMib }) => serverMib),
        'MiB',
      ),
    ];
  });
  const header = [
    'case',
    'size',
    'cpu',
    'floor',
    'ratio',
    'most cpu',
    'wall',
    'client',
    'largest server',
  ];
  printTable([header, ...rows]);
}
