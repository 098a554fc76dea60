/**
 * `npm run bench -- python`: the time to a function's first value, and that of many short calls, with
 * our executor, with submitit on the real Slurm, and with HyperQueue's Python API.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { measureSystem, type Round, type SystemName, systemNames } from './systems.ts';

const values = readOptions({
  rounds: { type: 'string', default: '3' },
  calls: { type: 'string', default: '1000' },
  peers: { type: 'string', default: 'hyperqueue,submitit' },
  json: { type: 'boolean', default: false },
});
const size = { rounds: Number(values.rounds), calls: Number(values.calls) };
const peers = (values.peers === 'none' ? [] : values.peers.split(',')) as SystemName[];
if (
  peers.some((name) => !systemNames.includes(name)) ||
  !Object.values(size).every((count) => Number.isInteger(count) && count >= 1)
) {
  console.error(
    'usage: npm run bench -- python [--rounds N] [--calls N] [--peers none|hyperqueue,submitit] [--json]',
  );
  process.exit(2);
}

const measured = new Map<SystemName, Round[]>();
for (const name of ['mesozoo' as const, ...peers]) {
  console.error(`${name} …`);
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  const remove = () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  measured.set(name, await measureSystem(name, directory, size).finally(remove));
}

function toFigure(key: keyof Round, what: string): Figure {
  const select = (name: SystemName) => measured.get(name)!.flatMap((round) => round[key] ?? []);
  const theirs = peers.map((name) => [name, select(name)] as const);
  const present = theirs.filter(([, seconds]) => seconds.length > 0);
  return { what, unit: 's', values: select('mesozoo'), peers: Object.fromEntries(present) };
}

printFigures(
  [
    toFigure('first', 'from the import to the first value'),
    toFigure('next', 'one further call'),
    toFigure('many', `${size.calls} short calls`),
    toFigure('chunked', 'the same with chunksize=50'),
  ],
  values.json,
);
process.exit(0);
