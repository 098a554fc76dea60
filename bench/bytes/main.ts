/**
 * `npm run bench -- bytes`: the cost of moving output and files, beside the previous release and the
 * floor of `cat` and `cp -a`. The cpu time is that of the client and the whole cluster. Needs GNU time.
 */
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { checkOut } from '../checkout.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { MeasuredCluster } from '../scale/measured-cluster.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import { type Load, listLoads } from './loads.ts';

interface Cost {
  readonly cpuSeconds: number;
  readonly wallSeconds: number;
  readonly clientMib: number;
}

type Run = (script: string) => Promise<Cost>;

const options = readOptions({
  rounds: { type: 'string', default: '3' },
  mib: { type: 'string', default: '400' },
  files: { type: 'string', default: '10000' },
  loads: { type: 'string', default: '' },
  json: { type: 'boolean', default: false },
});
const sizes = { mib: Number(options.mib), files: Number(options.files) };
const rounds = Number(options.rounds);
if (![rounds, sizes.mib / 8, sizes.files].every((count) => Number.isInteger(count) && count >= 1)) {
  console.error(
    'usage: npm run bench -- bytes [--rounds N] [--mib MULTIPLE_OF_8] [--files N] [--loads REGEX] [--json]',
  );
  process.exit(2);
}

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
const clusters: MeasuredCluster[] = [];
try {
  const releases = [await startRelease('ours'), await startRelease('theirs', PREVIOUS_RELEASE)];
  const { inputs, loads } = listLoads(sizes);
  await runScript(inputs);
  // The first run of a command in a clone builds its bundle.
  for (const run of releases) await run('mesozoo submit -- true; mesozoo logs 1; mesozoo wait 1');
  const figures: Figure[] = [];
  for (const load of loads.filter(({ name }) => new RegExp(options.loads).test(name)))
    figures.push(...(await measureLoad(releases, load)));
  printFigures(figures, options.json);
} finally {
  for (const cluster of clusters) await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
}
process.exit(0);

function runScript(script: string, env: Record<string, string> = {}) {
  return runProgram(['bash', '-euo', 'pipefail', '-c', `cd "$0"; ${script}`, directory], env);
}

/** In the scripts of the result, `mesozoo` is the release's command. */
async function startRelease(name: string, revision?: string): Promise<Run> {
  const installation = (await checkOut(join(directory, name), revision)).directory;
  const cluster = await MeasuredCluster.start(installation);
  clusters.push(cluster);
  const env = { XDG_CONFIG_HOME: cluster.release.directory, MESOZOO_NATS: cluster.release.natsUrl };
  const peaks = join(directory, 'peaks');
  const define = `mesozoo() { /usr/bin/time -qaf %M -o ${peaks} ${installation}/cli/mesozoo "$@"; }`;
  const readCpuMs = () => cpuTimeWithChildrenMs(cluster.listPids(/./).flatMap(withDescendants));
  return async (script) => {
    writeFileSync(peaks, '');
    const beforeMs = readCpuMs();
    const { cpuMs, wallMs } = await runScript(`${define}; ${script}`, env);
    return {
      cpuSeconds: (cpuMs + readCpuMs() - beforeMs) / 1000,
      wallSeconds: wallMs / 1000,
      clientMib: Math.max(...readFileSync(peaks, 'utf8').split('\n').map(Number)) / 1024,
    };
  };
}

function withDescendants(pid: number): number[] {
  const children = globSync(`/proc/${pid}/task/*/children`).flatMap(
    (path) => tryReadText(path)?.match(/\d+/g) ?? [],
  );
  return [pid, ...children.map(Number).flatMap(withDescendants)];
}

async function measureLoad(releases: readonly Run[], load: Load): Promise<Figure[]> {
  console.error(`${load.name} …`);
  const costs = releases.map((): Cost[] => []);
  const floorSeconds: number[] = [];
  for (let round = 0; round < rounds; round++) {
    for (const [at, run] of releases.entries()) {
      await run(`rm -rf copy; ${load.prepare ?? ''}`);
      costs[at]!.push(await run(load.script));
    }
    await runScript('rm -rf copy');
    floorSeconds.push((await runScript(load.floor)).cpuMs / 1000);
  }
  const build = (name: string, field: keyof Cost, unit: string, floor = {}): Figure => {
    const [values, theirs] = costs.map((all) => all.map((cost) => cost[field]));
    const peers = { [PREVIOUS_RELEASE]: theirs!, ...floor };
    return { what: `${load.name}: ${name}`, unit, values: values!, peers };
  };
  return [
    build('cpu', 'cpuSeconds', 's', { floor: floorSeconds }),
    build('wall', 'wallSeconds', 's'),
    build("client's peak", 'clientMib', 'MiB'),
  ];
}
