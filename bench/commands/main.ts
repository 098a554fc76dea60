/**
 * `npm run bench -- commands`: the cpu and wall time of commands, beside the previous release. Each
 * release has its own cluster with the same queue, and their commands take turns. The cpu time is
 * that of the command alone.
 *
 * Both releases are clones, which check their sources at every start, or with `--packages` both are
 * installed packages.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  buildEarlierRelease,
  installCheckout,
  PREVIOUS_RELEASE,
} from '#tests/operations/releases/build.ts';
import { checkOut } from '../checkout.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { MeasuredCluster } from '../scale/measured-cluster.ts';
import type { CommandCost } from '../tasks/contenders/run-command.ts';
import { fillQueue, type Load, loads, type Release, runLine } from './loads.ts';

const options = readOptions({
  rounds: { type: 'string', default: '21' },
  jobs: { type: 'string', default: '2000' },
  loads: { type: 'string', default: Object.keys(loads).join() },
  packages: { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
});
const rounds = Number(options.rounds);
const loadNames = options.loads.split(',');
if (
  ![rounds, Number(options.jobs)].every((count) => Number.isInteger(count) && count >= 1) ||
  loadNames.some((name) => !Object.hasOwn(loads, name))
) {
  console.error(
    'usage: npm run bench -- commands [--rounds N] [--jobs N] [--packages] [--json]',
    `[--loads ${Object.keys(loads).join()}]`,
  );
  process.exit(2);
}

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
try {
  const installations = await installReleases();
  const figures: Figure[] = [];
  for (const name of loadNames) figures.push(...(await measureLoad(installations, loads[name]!)));
  printFigures(figures, options.json);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
process.exit(0);

/** Returns the directory of this release, and then that of the previous one. */
async function installReleases(): Promise<string[]> {
  if (options.packages)
    return [
      await installCheckout(directory),
      (await buildEarlierRelease(PREVIOUS_RELEASE)).installation,
    ];
  return [
    (await checkOut(join(directory, 'ours'))).directory,
    (await checkOut(join(directory, 'theirs'), PREVIOUS_RELEASE)).directory,
  ];
}

async function measureLoad(installations: readonly string[], load: Load): Promise<Figure[]> {
  const jobs = load.jobs ?? Number(options.jobs);
  const title = `${jobs} ${load.state} jobs`;
  console.error(`${title} …`);
  const releases: Release[] = [];
  try {
    for (const installation of installations)
      releases.push({ installation, cluster: await MeasuredCluster.start(installation) });
    for (const release of releases) await fillQueue(release, load, jobs);
    const figures: Figure[] = [];
    for (const line of load.commands) {
      const [ours, theirs] = await runInTurns(releases, line);
      const build = (name: string, field: 'cpuMs' | 'wallMs'): Figure => ({
        what: `${title}, ${line}: ${name}`,
        unit: 'ms',
        values: ours!.map((cost) => cost[field]),
        peers: { [PREVIOUS_RELEASE]: theirs!.map((cost) => cost[field]) },
      });
      figures.push(build('cpu', 'cpuMs'), build('wall', 'wallMs'));
    }
    return figures;
  } finally {
    for (const { cluster } of releases) await cluster.stop();
  }
}

/** Returns each release's costs, without those of a first run, which writes the code cache. */
async function runInTurns(releases: readonly Release[], line: string): Promise<CommandCost[][]> {
  const costs = new Map(releases.map((release) => [release, [] as CommandCost[]]));
  for (let round = 0; round <= rounds; round++)
    for (const release of round % 2 === 0 ? releases : releases.toReversed())
      costs.get(release)!.push(await runLine(release, line));
  return [...costs.values()].map((all) => all.slice(1));
}
