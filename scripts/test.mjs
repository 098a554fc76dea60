/**
 * `npm test` runs every tier except `workloads`; `npm run test:TIER` runs one. Installs what the
 * tier needs first, and ends with the line "N passed, N failed". Plain JavaScript, because it starts
 * on the host's Node.
 */
import { readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { ensureInstalled, root } from '../cli/launcher/install.mjs';
import { TestRun } from './test-run.mjs';

const tiers = {
  quick: runQuick,
  slow: runSlow,
  integration: async () => {
    await installTestPrograms();
    await runIntegration();
  },
  workloads: async () => {
    await run.step('set-up: nats-server', 'node', 'supervisor/nats/ensure-nats-server.ts');
    await run.vitest('workloads', ['--project=workloads']);
  },
  guest: async () => {
    await run.step('set-up: nats-server', 'node', 'supervisor/nats/ensure-nats-server.ts');
    await run.vitest('the guest with systemd', ['--project=guest']);
  },
  all: async () => {
    // The slow tier only computes, so it takes the cpu time that the other steps leave idle.
    const quick = runQuick();
    await Promise.all([
      quick.then(() => runSlow({ isBackground: true })),
      Promise.all([quick, installTestPrograms()]).then(runIntegration),
    ]);
  },
};
/** By default Vitest leaves one core free, which is half of a small host. */
const ALL_CORES = '--maxWorkers=100%';
/** Tests of real processes wait much of the time, so more files run at once than there are cores. */
const ALL_CORES_AND_ONE = `--maxWorkers=${availableParallelism() + 1}`;
const SERIAL = '--no-file-parallelism';
/** Suites that `runIntegration` schedules by name. */
const SUITE_PATH = /^tests\/(chaos|limits)\//;

const [tier = 'all', ...extra] = process.argv.slice(2);
if (!Object.hasOwn(tiers, tier) || extra.length > 0) {
  console.error(
    'usage: npm test | npm run test:quick | test:slow | test:integration | test:workloads',
  );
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

function runSlow(options) {
  return run.vitest('simulation and Paxos', ['--project=slow', ALL_CORES], options);
}

/** Ends before the integration tests start, because its disk writes would stall their clusters. */
async function installTestPrograms() {
  const install = (title, ...script) => run.step(`set-up: ${title}`, 'node', ...script);
  // apt-get runs only once at a time.
  const installDebianPackages = async () => {
    await install('nats-server', 'supervisor/nats/ensure-nats-server.ts');
    await install('browser', 'tests/support/ensure-browser.ts');
    await install('ZooKeeper clients', 'tests/zookeeper/support/ensure-third-party-clients.ts');
    await install('discovery clients', 'tests/services/discovery/programs.ts');
    await install('archivers', 'tests/support/ensure-archivers.ts');
    await install('a kernel with cgroups v2', 'tests/limits/kernel.ts');
    await install('MPICH', 'tests/workloads/mpi/ensure-mpi.ts');
    await install('Spark', 'tests/workloads/spark/ensure-spark.ts');
    await install('dig', 'tests/services/ensure-dig.ts');
    await install('network tools', 'tests/hosts/programs.ts');
    await install('container images', 'tests/chaos/compose/ensure-images.ts');
  };
  // The second build reuses the standard library that the first has compiled.
  const buildGoPrograms = async () => {
    await install('the latest nats-server', 'tests/hosts/latest-nats.ts');
    await install('Mesos clients', 'tests/mesos/clients/ensure-clients.ts');
  };
  const installOthers = async () => {
    // Also a check: a program that cannot be bundled would silently run from its sources.
    await install('bundles', 'scripts/bundle-main.mjs', 'node_modules/.cache/mesozoo');
    await install('Slurm clients', 'tests/cluster/slurm/ensure-python-tools.ts');
  };
  await Promise.all([installDebianPackages(), buildGoPrograms(), installOthers()]);
  // Last, because `npm pack` has a time limit.
  await install('npm pack', 'tests/support/ensure-package.ts');
}

async function runIntegration() {
  const project = '--project=integration';
  const runSuite = (name) => run.vitest(`tests/${name}`, [project, `tests/${name}/`, SERIAL]);
  // The kernel gives all containers together the cpu share of one server process, so another test's
  // cluster would starve them.
  await runSuite('chaos');
  // Vitest's --exclude does not apply to projects, so the remaining files are listed.
  const others = listIntegrationTests().filter((path) => !SUITE_PATH.test(path));
  await run.vitest('clusters, clients and components', [project, ALL_CORES_AND_ONE, ...others]);
  // These measure cpu limits, so nothing of equal priority runs beside them.
  await runSuite('limits');
}

function listIntegrationTests() {
  return readdirSync(root, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !/^(\.|node_modules$)/.test(entry.name))
    .flatMap(({ name }) =>
      readdirSync(join(root, name), { recursive: true }).map((path) => `${name}/${path}`),
    )
    .filter((path) => path.endsWith('.integration.test.ts'));
}
