/**
 * `npm run bench -- bytes`: the cost of moving output and files, beside Nomad, Slurm and the floor of
 * `cat` and `cp -a`. Needs GNU time. `--two-hosts` needs root, and `--previous` adds that release.
 */
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Lab } from '#tests/hosts/lab/lab.ts';
import { PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { checkOut } from '../checkout.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { MeasuredCluster } from '../scale/measured-cluster.ts';
import { measureInterference } from './interference.ts';
import { type Load, listLoads, type Script } from './loads.ts';
import {
  type Cost,
  type OnStop,
  runScript,
  type Site,
  startNomad,
  startSlurm,
  startTwoHosts,
  useRelease,
} from './sites.ts';

interface Contender {
  readonly name: string;
  readonly site: Site;
  readonly script: Script;
}

/** One reads ranges from the agent's port, and the other crosses NATS. */
const INTERFERING_LOADS = /, (logs|exec)$/;

const options = readOptions({
  rounds: { type: 'string', default: '3' },
  mib: { type: 'string' },
  files: { type: 'string', default: '10000' },
  loads: { type: 'string', default: '' },
  'two-hosts': { type: 'boolean', default: false },
  previous: { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
});
// The output of all rounds must fit on a lab's disk of 4 GB.
const mib = Number(options.mib ?? (options['two-hosts'] ? 128 : 400));
const sizes = { mib, files: Number(options.files) };
const rounds = Number(options.rounds);
if (![rounds, sizes.mib / 8, sizes.files].every((count) => Number.isInteger(count) && count >= 1)) {
  console.error(
    'usage: npm run bench -- bytes [--rounds N] [--mib MULTIPLE_OF_8] [--files N] [--loads REGEX] [--two-hosts] [--previous] [--json]',
  );
  process.exit(2);
}

const stops: (() => unknown)[] = [];
const onStop: OnStop = (stop) => stops.unshift(stop);
const { inputs, loads: allLoads } = listLoads(sizes);
const loads = allLoads.filter(({ name }) => new RegExp(options.loads).test(name));
try {
  printFigures(await (options['two-hosts'] ? measureTwoHosts() : measureOneHost()), options.json);
} finally {
  for (const stop of stops) await stop();
}
process.exit(0);

async function measureOneHost(): Promise<Figure[]> {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  stops.push(() => rmSync(directory, { recursive: true, force: true }));
  // Nomad's tasks run as nobody.
  chmodSync(directory, 0o755);
  await runScript(directory, inputs);
  const { cluster, site } = await startRelease(directory, 'ours');
  const previous = options.previous && (await startRelease(directory, 'theirs', PREVIOUS_RELEASE));
  const figures: Figure[] = [];
  for (const load of loads) {
    const contenders: Contender[] = [{ name: 'mesozoo', site, script: load }];
    if (previous) contenders.push({ name: PREVIOUS_RELEASE, site: previous.site, script: load });
    for (const [name, script] of Object.entries(load.peers ?? {})) {
      const start = name === 'Nomad' ? startNomad : startSlurm;
      contenders.push({ name, site: await start(directory, onStop), script });
    }
    figures.push(...(await measureLoad(directory, load, contenders)));
    if (INTERFERING_LOADS.test(load.name))
      figures.push(...(await measureInterference(cluster, site, load, rounds)));
  }
  return figures;
}

async function measureTwoHosts(): Promise<Figure[]> {
  const lab = await Lab.open();
  onStop(() => lab.close());
  await runScript(lab.outside, inputs);
  const site = await startTwoHosts(lab);
  const figures: Figure[] = [];
  for (const load of loads)
    figures.push(
      ...(await measureLoad(lab.outside, load, [{ name: 'mesozoo', site, script: load }])),
    );
  return figures;
}

async function startRelease(directory: string, name: string, revision?: string) {
  const installation = (await checkOut(join(directory, name), revision)).directory;
  const cluster = await MeasuredCluster.start(installation);
  onStop(cluster.stop);
  const site = useRelease(directory, installation, cluster);
  // The first run of a command in a clone builds its bundle.
  await site('mesozoo submit -- true; mesozoo logs 1; mesozoo wait 1');
  return { cluster, site };
}

/** The first contender is ours. */
async function measureLoad(
  directory: string,
  load: Load,
  contenders: readonly Contender[],
): Promise<Figure[]> {
  console.error(`${load.name} …`);
  const costs = contenders.map((): Cost[] => []);
  const floorSeconds: number[] = [];
  for (let round = 0; round < rounds; round++) {
    for (const [at, { name, site, script }] of contenders.entries()) {
      await site(`rm -rf copy; ${script.prepare ?? ''}`);
      const { stdout, ...cost } = await site(script.script);
      const bytes = Number.parseInt(stdout, 10);
      if (load.bytes && name !== PREVIOUS_RELEASE && !(bytes >= load.bytes))
        throw new Error(`${load.name}: ${name} has delivered only ${bytes} bytes`);
      costs[at]!.push(cost);
    }
    await runScript(directory, 'rm -rf copy');
    floorSeconds.push((await runScript(directory, load.floor)).cpuMs / 1000);
  }
  const build = (name: string, field: keyof Cost, unit: string, floor = {}): Figure => {
    const [values, ...theirs] = costs.map((all) => all.map((cost) => cost[field]));
    const peers = Object.fromEntries(theirs.map((all, at) => [contenders[at + 1]!.name, all]));
    return { what: `${load.name}: ${name}`, unit, values: values!, peers: { ...peers, ...floor } };
  };
  return [
    build('cpu', 'cpuSeconds', 's', { floor: floorSeconds }),
    build('wall', 'wallSeconds', 's'),
    build("client's peak", 'clientMib', 'MiB'),
  ];
}
