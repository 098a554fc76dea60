/**
 * `npm run bench -- tasks`: measures task overhead and submission latency, and compares them with
 * other task runners, which are fetched with apt-get and pip into a temporary directory. Runners
 * are measured one at a time. Other load on the host affects rates and latencies, but hardly cpu
 * time.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startCluster } from '#tests/cluster/harness.ts';
import { readOptions } from '../options.ts';
import { type Figure, measureRounds, printFigures } from '../report.ts';
import { measureBusySubmissions } from './busy-submissions.ts';
import type { Contender, StartContender } from './contenders/contender.ts';
import { startHyperQueue } from './contenders/hyperqueue.ts';
import { startParallel, startXargs } from './contenders/local.ts';
import { startOurs } from './contenders/ours.ts';
import { startSlurm } from './contenders/slurm.ts';
import { measures } from './measures.ts';
import { measureSweep } from './sweep.ts';

const peers: Readonly<Record<string, StartContender>> = {
  xargs: startXargs,
  parallel: startParallel,
  hyperqueue: startHyperQueue,
  slurm: startSlurm,
};
const values = readOptions({
  rounds: { type: 'string', default: '5' },
  tasks: { type: 'string', default: '1000' },
  submissions: { type: 'string', default: '10000' },
  only: { type: 'string', multiple: true },
  peers: { type: 'string', default: Object.keys(peers).join() },
  json: { type: 'boolean', default: false },
});
const rounds = Number(values.rounds);
const tasks = Number(values.tasks);
const submissions = Number(values.submissions);
const peerNames = values.peers === 'none' ? [] : values.peers.split(',');
/** Each of these starts its own clusters, because it leaves its tasks behind. */
const separateMeasures = {
  file: () => withCluster((url) => measureSweep(url, rounds)),
  busy: () =>
    measureRounds(rounds, () => withCluster((url) => measureBusySubmissions(url, submissions))),
};
const names = Object.keys({ ...measures, ...separateMeasures });
if (
  values.only?.some((name) => !names.includes(name)) ||
  peerNames.some((name) => !(name in peers)) ||
  ![rounds, tasks, submissions].every((count) => Number.isInteger(count) && count >= 1)
) {
  console.error(
    'usage: npm run bench -- tasks [--rounds N] [--tasks N] [--submissions N] [--json]',
    `[--only ${names.join('|')}] [--peers none|${Object.keys(peers).join()}]`,
  );
  process.exit(2);
}

let figures = await measureContender('mesozoo', startOurs);
for (const name of peerNames) {
  const theirs = await measureContender(name, peers[name]!).catch((error: Error) => {
    console.error(`skipping ${name}: ${error.message}`);
    return [];
  });
  figures = figures.map((figure) => {
    const same = theirs.find(({ what, values }) => what === figure.what && values.length > 0);
    return same ? { ...figure, peers: { ...figure.peers, [name]: same.values } } : figure;
  });
}
for (const measure of selectMeasures(separateMeasures)) figures.push(...(await measure()));
printFigures(figures, values.json);
process.exit(0);

async function withCluster(measure: (natsUrl: string) => Promise<Figure[]>): Promise<Figure[]> {
  const cluster = await startCluster();
  return measure(cluster.natsUrl).finally(() => cluster.stop());
}

function selectMeasures<Measure>(all: Readonly<Record<string, Measure>>): Measure[] {
  return Object.entries(all)
    .filter(([name]) => values.only?.includes(name) ?? true)
    .map(([, measure]) => measure);
}

async function measureContender(name: string, start: StartContender): Promise<Figure[]> {
  if (selectMeasures(measures).length === 0) return [];
  console.error(`${name} …`);
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  let contender: Contender | undefined;
  try {
    contender = await start(directory);
    const size = { rounds, tasks: Math.min(tasks, contender.tasksMax ?? tasks) };
    const found: Figure[] = [];
    for (const measure of selectMeasures(measures)) found.push(...(await measure(contender, size)));
    return found;
  } finally {
    await contender?.stop?.();
    rmSync(directory, { recursive: true, force: true });
  }
}
