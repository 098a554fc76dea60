/**
 * `npm test` runs every tier; `npm run test:TIER` runs one. Installs what the tier needs first, and
 * ends with the line "N passed, N failed". Plain JavaScript, because it starts on the host's Node.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ensureInstalled, root } from '../cli/launcher/install.mjs';
import { TestRun } from './test-run.mjs';

const tiers = {
  quick: runQuick,
  slow: () => run.vitest('simulation and Paxos', ['--project=slow', ALL_CORES]),
  integration: async () => {
    await installTestPrograms();
    await runIntegration();
  },
  all: async () => {
    // Downloads leave the cpus idle, and so do tests that wait for processes.
    await Promise.all([installTestPrograms(), runQuick()]);
    const slow = run.vitest('simulation and Paxos', ['--project=slow', SERIAL], 19);
    await runIntegration(slow);
  },
};
/** By default Vitest leaves one core free, which is half of a small host. */
const ALL_CORES = '--maxWorkers=100%';
const SERIAL = '--no-file-parallelism';
/** Suites that `runIntegration` schedules by name. */
const SUITE_PATH = /^tests\/(limits|executors|cluster|mesos|zookeeper|chaos|hosts)\//;

const [tier = 'all', ...extra] = process.argv.slice(2);
if (!Object.hasOwn(tiers, tier) || extra.length > 0) {
  console.error('usage: npm test | npm run test:quick | test:slow | test:integration');
  console.error('To run single files: npx vitest run FILE…');
  process.exit(2);
}
await ensureInstalled({ dev: true });
const run = new TestRun();
await tiers[tier]();
process.exit(run.finish());

/** Needs neither root nor a download. */
async function runQuick() {
  await Promise.all([
    run.step('types', 'tsc', '--noEmit', '--checkers', '1'),
    run
      .step('types of the web UI', 'tsc', '--noEmit', '--checkers', '1', '-p', 'web')
      .then(() => run.step('lint and format', 'biome', 'check', '.')),
  ]);
  await run.vitest('quick tests', ['--project=quick', ALL_CORES]);
}

/** In sequence, because several steps use apt-get, which runs only once at a time. */
async function installTestPrograms() {
  const install = (title, ...script) => run.step(`set-up: ${title}`, 'node', ...script);
  await install('nats-server', 'supervisor/nats/ensure-nats-server.ts');
  // Also a check: a program that cannot be bundled would silently run from its sources.
  await install('bundles', 'scripts/bundle-main.mjs', 'node_modules/.cache/mesozoo');
  await install('browser', 'tests/support/ensure-browser.ts');
  await install('ZooKeeper clients', 'tests/zookeeper/support/ensure-third-party-clients.ts');
  await install('archivers', 'tests/support/ensure-archivers.ts');
  await install('a kernel with cgroups v2', 'tests/limits/kernel.ts');
  await install('Slurm clients', 'tests/cluster/slurm/ensure-python-tools.ts');
  await install('Mesos clients', 'tests/mesos/clients/ensure-clients.ts');
  await install('network tools and the latest nats-server', 'tests/hosts/programs.ts');
  await install('npm pack', 'tests/support/ensure-package.ts');
}

/** `background` is other work that must have ended before the containers start. */
async function runIntegration(background) {
  const project = '--project=integration';
  const runSuite = (name) => run.vitest(`tests/${name}`, [project, `tests/${name}/`, SERIAL]);
  // Vitest's --exclude does not apply to projects, so the remaining files are listed.
  const components = listIntegrationTests().filter((path) => !SUITE_PATH.test(path));
  await run.vitest('components', [project, ALL_CORES, ...components]);
  // These measure cpu limits, so nothing of equal priority runs beside them.
  await runSuite('limits');
  // Tests of real processes wait half of the time, so two suites run side by side.
  await Promise.all([
    runSuite('cluster'),
    runSuite('executors')
      .then(() => runSuite('mesos'))
      .then(() => runSuite('zookeeper')),
  ]);
  await runSuite('hosts');
  await background;
  await runSuite('chaos');
}

function listIntegrationTests() {
  return readdirSync(root, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !/^(\.|node_modules$)/.test(entry.name))
    .flatMap(({ name }) =>
      readdirSync(join(root, name), { recursive: true }).map((path) => `${name}/${path}`),
    )
    .filter((path) => path.endsWith('.integration.test.ts'));
}
