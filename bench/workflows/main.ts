/** `npm run bench -- workflows`: runs of workflows, beside DBOS and Restate. */
import { spawnSync } from 'node:child_process';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { compare } from './comparison.ts';
import { installPeers } from './contender.ts';
import { measureWaiting } from './waiting.ts';

/** Set in the benchmark's own namespaces. */
const ISOLATED_VARIABLE = 'BENCH_IS_ISOLATED';

const values = readOptions({
  only: { type: 'string', multiple: true, default: ['steps', 'waiting'] },
  rounds: { type: 'string', default: '5' },
  runs: { type: 'string', default: '2000' },
  waiting: { type: 'string', default: '100000' },
  'due-seconds': { type: 'string', default: '180' },
  json: { type: 'boolean', default: false },
});
const measurements = new Map<string, () => Promise<Figure[]>>([
  ['steps', () => compare(Number(values.rounds), Number(values.runs))],
  ['waiting', () => measureWaiting(Number(values.waiting), Number(values['due-seconds']))],
]);
const unknown = values.only.find((name) => !measurements.has(name));
if (unknown !== undefined) {
  console.error(
    `--only: there is no load "${unknown}": choose from ${[...measurements.keys()].join(', ')}`,
  );
  process.exit(2);
}

// A peer may send telemetry, so all systems run in a network namespace that has only loopback.
// With a namespace for process ids, none of them outlives a benchmark that fails.
if (values.only.includes('steps') && process.env[ISOLATED_VARIABLE] === undefined) {
  installPeers();
  const user = process.getuid!() === 0 ? [] : ['--map-current-user', '--keep-caps'];
  const namespaces = [...user, '--net', '--pid', '--mount-proc', '--kill-child'];
  const script = 'PATH=$PATH:/usr/sbin ip link set lo up && "$@"; exit';
  const { status, error } = spawnSync(
    'unshare',
    [...namespaces, 'sh', '-c', script, 'sh', ...process.argv],
    { stdio: 'inherit', env: { ...process.env, [ISOLATED_VARIABLE]: '1' } },
  );
  if (error !== undefined) throw error;
  process.exit(status ?? 1);
}

const figures: Figure[] = [];
for (const name of values.only) {
  console.error(`${name} …`);
  figures.push(...(await measurements.get(name)!()));
}
printFigures(figures, values.json);
process.exit(0);
