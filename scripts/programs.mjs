/**
 * The programs that the first argument of an npm script selects. Plain JavaScript, because it starts
 * on the host's Node.
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { root } from '../cli/launcher/install.mjs';

export const programs = {
  generate: {
    docs: 'scripts/write-reference.ts',
    charts: 'machines/tools/charts.ts',
    python: 'scripts/python-types/main.ts',
    screenshots: 'tests/screenshots.ts',
  },
  record: {
    cron: 'tests/cron/record.ts',
    release: 'tests/operations/releases/record.ts',
    slurm: 'tests/cluster/slurm/differential/record.ts',
  },
  /** Those that are no tier of test.mjs. */
  test: {
    histories: 'tests/linearizability/main.ts',
    mesos: 'tests/mesos/exchanges/main.ts',
    'minimal-host': 'tests/minimal-host.sh',
    newest: 'tests/newest/main.ts',
    properties: 'tests/properties.ts',
  },
};

/** Runs a file of the table above, and exits with its code. */
export function runProgram(path, args) {
  const [command, ...prefix] = path.endsWith('.sh') ? ['bash'] : ['cli/mesozoo', 'run'];
  // The program gets Ctrl-C too, and may need time to stop its cluster.
  process.on('SIGINT', () => undefined);
  const { status } = spawnSync(command, [...prefix, path, ...args], {
    cwd: root,
    stdio: 'inherit',
  });
  process.exit(status ?? 1);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [script, name, ...args] = process.argv.slice(2);
  if (Object.hasOwn(programs[script], name)) runProgram(programs[script][name], args);
  console.error(`usage: npm run ${script} -- ${Object.keys(programs[script]).join(' | ')}`);
  process.exit(2);
}
