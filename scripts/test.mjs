/**
 * Runs one of the commands below, and ends with the line "N passed, N failed". CONTRIBUTING.md
 * describes them. Plain JavaScript, because it starts on the host's Node.
 */

import { relative, resolve } from 'node:path';
import { ensureInstalled, root } from '../cli/launcher/install.mjs';
import { programs, runProgram } from './programs.mjs';
import { TestRun } from './test-run.mjs';
import {
  EACH_CHANGE,
  findPart,
  getKind,
  KINDS,
  listFiles,
  RELEASE_PARTS,
} from './test-selection.mjs';

/**
 * A file runs one cluster at a time, so there is at most one for each core. More would miss their
 * own timeouts. By default Vitest leaves a core free, which is half of a small host.
 */
const ONE_FILE_PER_CORE = '--maxWorkers=100%';
const SERIAL = '--no-file-parallelism';
const partNames = Object.keys(RELEASE_PARTS);
const USAGE = `usage: npm test [-- static | quick | integration | slow]
       npm test -- system [--install] [PATH…]
       npm test -- release [--install] [PART | PATH]…
       npm test -- ${Object.keys(programs.test).join(' | ')} [ARGUMENT…]

--install  uses sudo to install the system packages that are missing
PATH       selects the test files that begin with it
PART       is one of ${partNames.join(', ')}

To run single files of any tier: npx vitest run FILE…`;

/** These need nothing but Node and Perl, and must not skip a test. */
const selfContained = {
  default: async () => {
    await Promise.all([runStaticChecks(), prepareServers()]);
    await run.vitest('unit tests, short simulations and real processes', [
      '--project=quick',
      '--project=integration*',
      ONE_FILE_PER_CORE,
    ]);
  },
  static: () => runStaticChecks(),
  quick: async () => {
    await runStaticChecks();
    await runProjects('unit tests and short simulations', ['quick']);
  },
  integration: async () => {
    await prepareServers();
    await runProjects('real processes', ['integration*']);
  },
  slow: () => runProjects('simulation and Paxos', ['slow*']),
};
/** These need the programs of tests/prerequisites/table.ts. */
const withPrerequisites = {
  system: async () => {
    const files = listFiles(root).filter((file) => getKind(file) === 'system');
    const selected = selectFiles(files, operands.length > 0 ? operands : EACH_CHANGE);
    await prepareServers();
    await runFiles('clusters, clients and components', selected);
  },
  release: async () => {
    const named = operands.length > 0 ? operands : partNames;
    const paths = named.filter((each) => !partNames.includes(each));
    const files = listFiles(root);
    const selected = selectFiles(files, paths);
    await prepareServers();
    for (const [name, part] of Object.entries(RELEASE_PARTS)) {
      const isWhole = named.includes(name);
      const own = (isWhole ? files : selected).filter((file) => findPart(file) === name);
      await runFiles(name, own, part.isSerial);
      if (!isWhole) continue;
      for (const project of part.projects ?? [])
        await runProjects(`${name}: ${project}`, [project]);
      for (const command of part.commands ?? []) await run.step(command.join(' '), ...command);
    }
  },
};

const [name = 'default', ...args] = process.argv.slice(2);
if (Object.hasOwn(programs.test, name)) runProgram(programs.test[name], args);
const operands = args.filter((each) => each !== '--install');
const maySkip = Object.hasOwn(withPrerequisites, name);
if (!maySkip && !(Object.hasOwn(selfContained, name) && args.length === 0)) exitWithUsage(USAGE);
await ensureInstalled({ dev: true });
const run = new TestRun({ maySkip: maySkip && !process.env.CI, isLong: name === 'release' });
await { ...selfContained, ...withPrerequisites }[name]();
process.exit(await run.finish());

function exitWithUsage(message) {
  console.error(message);
  process.exit(2);
}

async function runStaticChecks() {
  await run.step('types', 'tsc', '--noEmit', '--checkers', '1');
  await run.step('types of the web UI', 'tsc', '--noEmit', '--checkers', '1', '-p', 'web');
  await run.step('lint and format', 'biome', 'check', '.');
}

async function prepareServers() {
  await run.step('set-up: nats-server', 'node', 'supervisor/nats/ensure-nats-server.ts');
  // Also a check: a program that cannot be bundled would silently run from its sources.
  await run.step('bundles', 'node', 'scripts/bundle-main.mjs', 'node_modules/.cache/mesozoo');
}

function runProjects(title, projects) {
  return run.vitest(title, [...projects.map((each) => `--project=${each}`), ONE_FILE_PER_CORE]);
}

/** Returns the files that begin with one of the paths. A path that selects nothing is an error. */
function selectFiles(files, paths) {
  const selected = paths.flatMap((path) => {
    const matches = files.filter((file) => file.startsWith(relative(root, resolve(path))));
    if (matches.length === 0)
      exitWithUsage(`No test of "npm test -- ${name}" begins with ${path}.\n\n${USAGE}`);
    return matches;
  });
  return [...new Set(selected)];
}

/** Installs what the files need before any of them starts, because disk writes stall clusters. */
async function runFiles(title, files, isSerial = false) {
  if (files.length === 0) return;
  const runnable = await run.installPrerequisites(files, {
    maySudo: args.includes('--install'),
    command: ['npm test --', name, ...operands].join(' '),
  });
  for (const kind of KINDS) {
    const own = runnable.filter((file) => getKind(file) === kind);
    // Without a file, Vitest would run the whole project.
    if (own.length === 0) continue;
    const workers = kind === 'system' && !isSerial ? ONE_FILE_PER_CORE : SERIAL;
    await run.vitest(`${title}: ${kind} tests`, [`--project=${kind}*`, workers, ...own]);
  }
}
