/**
 * `npm run bench -- python-pool`: `mesozoo.Pool` beside dask.distributed and `ProcessPoolExecutor`,
 * each with two workers and default settings. pool_loads.py has the loads.
 */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Lab } from '#tests/hosts/lab/lab.ts';
import { sharePython } from '#tests/hosts/lab/python/interpreter.ts';
import { quote } from '#tests/hosts/lab/shell.ts';
import { ensureNotebookPackages } from '#tests/support/python.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import { ensurePython, starters } from './systems.ts';

const PROGRAM = join(import.meta.dirname, 'pool_loads.py');
const PACKAGES = ['dask==2027.1.0', 'distributed==2027.1.0', 'numpy==2.6.0'];
const PEERS = ['Dask', 'Dask, batched', 'process pool'];
const LAB_TIMEOUT_MS = 1_800_000;

/** The description of each load, and its target as a multiple of Dask's wall time. */
const loads: Readonly<Record<string, readonly [string, number?]>> = {
  first: ['the first result, from cold', 0.5],
  map: ['a map of 2,000 no-op calls', 0.05],
  submits: ['2,000 separate submits', 0.1],
  trips: ['200 round trips', 0.2],
  numpy: ['200 numpy calls of 10 ms', 0.9],
  shared: ['100 MB shared by 50 calls', 1],
  skewed: ['20 calls of 0.2 s among 2,000 instant ones'],
  results: ['20 results of 10 MB', 0.8],
  gil: ['4 long calls that hold the GIL'],
  many: ['a map of 100,000 no-op calls'],
};

type Costs = Record<string, { wall: number; cpu: number; peakMiB: number }>;

const values = readOptions({
  rounds: { type: 'string', default: '3' },
  scale: { type: 'string', default: '1' },
  loads: { type: 'string', default: Object.keys(loads).join() },
  peers: { type: 'string', default: PEERS.join('/') },
  'three-hosts': { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
});
const [rounds, chosen] = [Number(values.rounds), values.loads.split(',')];
const chosenPeers = values.peers.split('/');
const areKnown =
  chosen.every((load) => load in loads) && chosenPeers.every((peer) => PEERS.includes(peer));
if (!(rounds >= 1 && Number(values.scale) > 0 && areKnown)) {
  console.error(
    `usage: npm run bench -- python-pool [--rounds N] [--scale FACTOR] [--loads ${Object.keys(loads)}] [--peers '${PEERS.join('/')}'] [--three-hosts] [--json]`,
  );
  process.exit(2);
}

const measured = new Map<string, Costs[]>();

/** `run` gets the program's arguments but the last, and returns its output. */
async function measure(system: string, run: (args: string[]) => Promise<string>): Promise<void> {
  console.error(`${system} …`);
  const costs: Costs = {};
  // The largest map has a process of its own, whose peak memory is then due to it.
  const others = chosen.filter((load) => load !== 'many');
  for (const part of [chosen.filter((load) => load === 'many'), others]) {
    if (part.length === 0) continue;
    const output = await run([system, values.scale, part.join()]);
    Object.assign(costs, JSON.parse(output.trim().split('\n').at(-1)!));
  }
  measured.set(system, [...(measured.get(system) ?? []), costs]);
}

async function measureOnThisHost(directory: string): Promise<void> {
  const python = await ensurePython('bench-python-pool', PACKAGES, directory);
  // There it is a user's script, without this repository's modules beside it.
  cpSync(PROGRAM, join(directory, 'loads.py'));
  const { env, stop } = await starters.mesozoo();
  const run = async (args: string[]) => {
    const argv = ['env', '-C', directory, python, 'loads.py', ...args, `${process.pid}`];
    return (await runProgram(argv, env)).stdout;
  };
  try {
    for (let round = 0; round < rounds; round++)
      for (const system of ['mesozoo', ...chosenPeers]) await measure(system, run);
  } finally {
    await stop();
  }
}

/** Needs root. The client has one host, and each worker another, with TLS between them. */
async function measureOnThreeHosts(): Promise<void> {
  const lab = await Lab.open({ cpusPerHost: 1 });
  try {
    const head = await lab.startCluster('--coords 1');
    for (const name of ['one', 'two']) await lab.join(await lab.addHost(name));
    const { wheels } = await ensureNotebookPackages();
    cpSync(wheels, join(lab.outside, 'wheels'), { recursive: true });
    cpSync(PROGRAM, join(lab.outside, 'loads.py'));
    const install = `${sharePython(lab)}/python3 -m venv /mnt/venv && /mnt/venv/bin/pip install -q --no-index -f /mnt/wheels numpy psutil "$(dirname "$(readlink -f "$(command -v mesozoo)")")/../integrations/python"`;
    await head.runOk(install, 'ada', LAB_TIMEOUT_MS);
    const constraints = [{ attribute: 'hostname', not: 'head' }];
    const options = JSON.stringify({ here: false, python: '/mnt/venv/bin/python', constraints });
    const run = (args: string[]) => {
      const command = `/mnt/venv/bin/python /mnt/loads.py ${args.map(quote).join(' ')} $$ ${quote(options)}`;
      return head.runOk(command, 'ada', LAB_TIMEOUT_MS);
    };
    for (let round = 0; round < rounds; round++) await measure('mesozoo', run);
  } finally {
    await lab.close();
  }
}

function toFigure(load: string, cost: keyof Costs[string], what: string, unit: string): Figure {
  const select = (system: string) => measured.get(system)!.map((costs) => costs[load]![cost]);
  const peers = Object.fromEntries(
    PEERS.filter((peer) => measured.has(peer)).map((peer) => [peer, select(peer)]),
  );
  const [, target] = loads[load]!;
  const hasGoal = cost === 'wall' && target !== undefined && peers.Dask !== undefined;
  const goal = hasGoal ? { atMost: target * median(peers.Dask!) } : undefined;
  return { what, unit, values: select('mesozoo'), peers, ...(goal && { goal }) };
}

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
try {
  await (values['three-hosts'] ? measureOnThreeHosts() : measureOnThisHost(directory));
} finally {
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
}
printFigures(
  chosen.flatMap((load) => [
    toFigure(load, 'wall', loads[load]![0], 's'),
    // A host of the lab sees only its own processes.
    ...(values['three-hosts'] ? [] : [toFigure(load, 'cpu', '  cpu of all processes', 's')]),
    ...(load === 'many' ? [toFigure(load, 'peakMiB', "  the client's peak memory", 'MiB')] : []),
  ]),
  values.json,
);
process.exit(0);
