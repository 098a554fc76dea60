/**
 * Runs one of the commands below, and ends with the line "N passed, N failed". CONTRIBUTING.md
 * describes them. Plain JavaScript, because it starts on the host's Node.
 */

import { readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { ensureInstalled, root } from '../cli/launcher/install.mjs';
import { programs, runProgram } from './programs.mjs';
import { getGroup, groupNames, isLongOnly, isMostlyWaiting, SLOW_GROUP } from './system-groups.mjs';
import { TestRun } from './test-run.mjs';

/** By default Vitest leaves one core free, which is half of a small host. */
const ALL_CORES = '--maxWorkers=100%';
/** Tests of real processes wait much of the time, so more files run at once than there are cores. */
const ALL_CORES_AND_ONE = `--maxWorkers=${availableParallelism() + 1}`;
const HALF_OF_CORES = '--maxWorkers=50%';
const SERIAL = '--no-file-parallelism';
const IDLE_CPU_ONLY = { sessionNice: 19 };
/**
 * The workers share one session with their commands, browsers and NATS servers. With the cpu weight
 * of a single server, these would miss their deadlines. This gives them that of three.
 */
const BESIDE_CLUSTERS = { sessionNice: -5 };
const GROUP_OPTION = '--group=';
const USAGE = `usage: npm test [-- static | quick | integration | slow]
       npm test -- system | long | workloads | guest [--install] [PATH…]
       npm test -- system [--install] --group=NAME…
       npm test -- ${Object.keys(programs.test).join(' | ')} [ARGUMENT…]

--install  uses sudo to install the system packages that are missing
PATH       selects the test files that begin with it
NAME       is one of ${groupNames.join(', ')}

To run single files of any tier: npx vitest run FILE…`;

/** These need nothing but Node and Perl, and must not skip a test. */
const selfContained = {
  default: async () => {
    const [checked, prepared] = [runStaticChecks(), prepareServers()];
    // The quick tests use the cpu time that the other steps leave idle. Some of them run a bundle.
    await Promise.all([
      prepared.then(runQuickTests),
      Promise.all([checked, prepared]).then(runIntegrationTests),
    ]);
  },
  static: () => runStaticChecks(),
  quick: async () => {
    await runStaticChecks();
    await runQuickTests();
  },
  integration: async () => {
    await prepareServers();
    await runIntegrationTests();
  },
  slow: () => runSlowTests(),
};
/** These need the programs of tests/prerequisites/table.ts. */
const withPrerequisites = {
  system: async () => {
    const hasSlowTests = paths.length === 0 && groups.includes(SLOW_GROUP);
    const hasSystemTests = groups.some((group) => group !== SLOW_GROUP);
    // The slow tier only computes, so it takes the cpu time that the other steps leave idle.
    await Promise.all([
      hasSlowTests && runSlowTests(hasSystemTests),
      hasSystemTests && runSystemTests(),
    ]);
  },
  long: async () => {
    if (paths.length === 0) await selfContained.default();
    await withPrerequisites.system();
  },
  workloads: async () => runFiles('workloads', 'workloads', await selectRunnableFiles('workload')),
  guest: async () => runFiles('the systemd guest', 'guest', await selectRunnableFiles('guest')),
};

const [name = 'default', ...args] = process.argv.slice(2);
if (Object.hasOwn(programs.test, name)) runProgram(programs.test[name], args);
const isGroupOption = (each) => name === 'system' && each.startsWith(GROUP_OPTION);
const namedGroups = args.filter(isGroupOption).map((each) => each.slice(GROUP_OPTION.length));
const groups = namedGroups.length > 0 ? namedGroups : groupNames;
const paths = args
  .filter((each) => each !== '--install' && !isGroupOption(each))
  .map((path) => relative(root, resolve(path)));
const maySkip = Object.hasOwn(withPrerequisites, name);
const isValid = maySkip
  ? !paths.some((path) => path.startsWith('-')) &&
    groups.every((group) => groupNames.includes(group)) &&
    (paths.length === 0 || namedGroups.length === 0)
  : Object.hasOwn(selfContained, name) && args.length === 0;
if (!isValid) {
  console.error(USAGE);
  process.exit(2);
}
await ensureInstalled({ dev: true });
const run = new TestRun({ maySkip: maySkip && !process.env.CI, isLong: name === 'long' });
await { ...selfContained, ...withPrerequisites }[name]();
process.exit(await run.finish());

async function runStaticChecks() {
  await Promise.all([
    run.step('types', 'tsc', '--noEmit', '--checkers', '1'),
    run
      .step('types of the web UI', 'tsc', '--noEmit', '--checkers', '1', '-p', 'web')
      .then(() => run.step('lint and format', 'biome', 'check', '.')),
  ]);
}

async function prepareServers() {
  await run.step('set-up: nats-server', 'node', 'supervisor/nats/ensure-nats-server.ts');
  // Also a check: a program that cannot be bundled would silently run from its sources.
  await run.step('bundles', 'node', 'scripts/bundle-main.mjs', 'node_modules/.cache/mesozoo');
}

function runQuickTests() {
  return run.vitest('unit tests and short simulations', ['--project=quick', ALL_CORES]);
}

function runIntegrationTests() {
  return run.vitest('real processes', ['--project=integration*', ALL_CORES_AND_ONE]);
}

function runSlowTests(isBackground = false) {
  const priority = isBackground ? IDLE_CPU_ONLY : {};
  return run.vitest('simulation and Paxos', ['--project=slow*', ALL_CORES], priority);
}

async function runSystemTests() {
  const files = await selectRunnableFiles('system');
  const [chaos, limits] = ['tests/chaos/', 'tests/limits/'].map((directory) =>
    files.filter((file) => file.startsWith(directory)),
  );
  const others = files.filter((file) => !chaos.includes(file) && !limits.includes(file));
  // The kernel gives all containers together the cpu share of one server process, so another test's
  // cluster would starve them.
  await runFiles('tests/chaos', 'system', chaos, [SERIAL]);
  // Files that wait get workers of their own. More workers for all could run too many busy files at once.
  const waiting = others.filter(isMostlyWaiting);
  const busy = others.filter((file) => !isMostlyWaiting(file));
  await Promise.all([
    runFiles(
      'clusters, clients and components',
      'system',
      busy,
      [ALL_CORES_AND_ONE],
      BESIDE_CLUSTERS,
    ),
    runFiles('clusters that mostly wait', 'system', waiting, [HALF_OF_CORES], BESIDE_CLUSTERS),
  ]);
  // These measure cpu limits, so nothing of equal priority runs beside them.
  await runFiles('tests/limits', 'system', limits, [SERIAL]);
}

async function runFiles(title, project, files, options = [], priority = {}) {
  // Without a file, Vitest would run the whole project.
  if (files.length > 0)
    await run.vitest(title, [`--project=${project}`, ...options, ...files], priority);
}

/**
 * Installs what the selected `*.SUFFIX.test.ts` need, and returns those that can run. It ends before
 * any of them starts, because its disk writes would stall their clusters.
 */
async function selectRunnableFiles(suffix) {
  const files = listFiles()
    .filter((file) => file.endsWith(`.${suffix}.test.ts`) && groups.includes(getGroup(file)))
    .filter((file) => paths.length === 0 || paths.some((path) => file.startsWith(path)));
  if (files.length === 0) {
    console.error(`No *.${suffix}.test.ts begins with ${paths.join(' or ')}.\n\n${USAGE}`);
    process.exit(2);
  }
  const isWholeTier = name === 'system' && paths.length === 0 && namedGroups.length === 0;
  const longOnly = isWholeTier ? files.filter(isLongOnly) : [];
  run.noteLongOnly(longOnly);
  await prepareServers();
  const selected = files.filter((file) => !longOnly.includes(file));
  return run.installPrerequisites(selected, {
    maySudo: args.includes('--install'),
    command: `npm test -- ${name}`,
  });
}

function listFiles() {
  return readdirSync(root, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !/^(\.|node_modules$)/.test(entry.name))
    .flatMap(({ name }) =>
      readdirSync(join(root, name), { recursive: true }).map((path) => `${name}/${path}`),
    );
}
