/**
 * `npm test`: installs what is missing, then runs every check there is, and ends with one line
 * "N passed, M failed". Each step that is no test file counts as one test.
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { compileCache, ensureInstalled, root } from './setup.mjs';

const node = await ensureInstalled();
const bin = join(root, 'node_modules', '.bin');
const temporary = mkdtempSync(join(tmpdir(), 'mesozoo-test-'));
const environment = {
  ...process.env,
  // Tools begin with "env node": the right one comes first. Debian keeps nats-server where users do not look.
  PATH: `${bin}:${process.env.PATH}:/usr/local/sbin:/usr/sbin:${join(root, '.mesozoo', 'bin')}`,
  NODE_COMPILE_CACHE: compileCache,
};
const totals = { passed: 0, failed: 0, skipped: 0 };
/** Told once more at the end, below thousands of lines. */
const failures = [];

/** Runs one command with its output shown; gives whether it succeeded. */
async function run(title, program, args) {
  process.stdout.write(`\n── ${title}\n`);
  const started = Date.now();
  const child = spawn(program, args, { cwd: root, stdio: 'inherit', env: environment });
  const status = await new Promise((resolve) => {
    child.on('error', (error) => {
      process.stdout.write(`${error.message}\n`);
      resolve(1);
    });
    child.on('close', resolve);
  });
  const seconds = ((Date.now() - started) / 1000).toFixed(1);
  process.stdout.write(`${status === 0 ? 'ok' : 'FAILED'}: ${title} (${seconds} s)\n`);
  if (status !== 0) failures.push(`FAILED: ${title}`);
  return status === 0;
}

async function step(title, program, args) {
  if (await run(title, program, args)) totals.passed += 1;
  else totals.failed += 1;
}

/** Test files: their tests are counted one by one. `niceness`: 19 takes only the processor time that others leave. */
async function tests(title, args, niceness = 0) {
  const report = join(temporary, `${title.replace(/\W+/g, '-')}.json`);
  const succeeded = await run(title, 'nice', [
    ...['-n', String(niceness), join(bin, 'vitest'), 'run'],
    ...args,
    '--reporter=default',
    '--reporter=json',
    `--outputFile.json=${report}`,
  ]);
  const counted = existsSync(report) ? JSON.parse(readFileSync(report, 'utf8')) : undefined;
  totals.passed += counted?.numPassedTests ?? 0;
  totals.failed += counted?.numFailedTests ?? 0;
  totals.skipped += counted?.numPendingTests ?? 0;
  for (const { name, assertionResults } of counted?.testResults ?? [])
    for (const { status, fullName, failureMessages } of assertionResults)
      if (status === 'failed')
        failures.push(
          `  ${relative(root, name)}: ${fullName}\n    ${failureMessages[0]?.slice(0, 500)}`,
        );
  // A file that could not even be loaded, or a report that is missing, has no tests to count.
  if (!succeeded && (counted?.numFailedTests ?? 0) === 0) totals.failed += 1;
}

const started = Date.now();
await step('nats-server', node, [join(root, 'supervisor/nats/ensure-nats-server.ts')]);
// Otherwise the first tests would wait for them, and a program that cannot be bundled would run from its sources unnoticed.
await step('bundles', node, [
  join(root, 'cli', 'bundle-anew.mjs'),
  join(root, 'node_modules', '.cache', 'mesozoo'),
]);
await step('browser', node, [join(root, 'tests', 'support', 'ensure-browser.ts')]);
await step('clients of ZooKeeper, to test with', node, [
  join(root, 'tests/zookeeper/support/ensure-foreign-clients.ts'),
]);
await step('programs for archives, to test with', node, [
  join(root, 'tests', 'support', 'ensure-archivers.ts'),
]);
await step('a kernel with cgroups of version 2, to test with', node, [
  join(root, 'tests', 'limits', 'kernel.ts'),
]);
const slurmTools = step('tools made for Slurm, to test with', node, [
  join(root, 'tests', 'cluster', 'slurm', 'ensure-python-tools.ts'),
]);
await step('npm pack', node, [join(root, 'tests', 'support', 'ensure-package.ts')]);
await step('types', join(bin, 'tsc'), ['--noEmit']);
await step('types of the page', join(bin, 'tsc'), ['--noEmit', '-p', 'web']);
await step('lint and format', join(bin, 'biome'), ['check', '.']);
await slurmTools;
/** Under a virtual clock: they take long, and it does not matter to them how long. The last one replaces a module. */
const computing = ['simulation/', 'actors/coord/paxos/', 'actors/master/frameworks/misbehaving'];
/** Their code touches nothing of its process, so their tests can share one, and what V8 has compiled: in 40 % of the time. */
const pure = ['actors/', 'protocol/', 'machines/'];
const real = ['limits', 'executors', 'cluster', 'mesos', 'zookeeper', 'chaos', 'machines'].map(
  (name) => `tests/${name}/`,
);
const without = (paths) => paths.map((path) => `--exclude=${path}**`);
const inTurn = '--no-file-parallelism';
// Left to itself, Vitest keeps one processor free: half of a small machine.
const onAll = '--maxWorkers=100%';
// A filter matches anywhere in a path: `machines/` also in cli/ and tests/.
await tests('actors, protocol and charts', [
  ...[...pure, onAll, '--no-isolate'],
  ...without([...computing, 'cli/', 'tests/']),
]);
await tests('other unit tests', [onAll, ...without([...pure, ...computing, ...real])]);
await tests('limits of tasks', ['tests/limits/', inTurn]);
// Tests of real processes wait half of their time: a second lane fills the gaps, and the simulation what is left.
async function secondLane() {
  await tests('executors, with a Docker engine of their own', ['tests/executors/', inTurn]);
  await step('clients of Mesos, to test with', node, [
    join(root, 'tests', 'mesos', 'clients', 'ensure-clients.ts'),
  ]);
  await tests('clients of Mesos', ['tests/mesos/', inTurn, '--no-isolate']);
  await step('networks and the nats-server of today, to test with', node, [
    join(root, 'tests', 'machines', 'programs.ts'),
  ]);
}
const second = secondLane();
const computed = tests('simulation and Paxos', [...computing, inTurn, '--testTimeout=1200000'], 19);
await tests('a real cluster of processes', ['tests/cluster/', inTurn]);
await second;
await tests('machines in network namespaces', ['tests/machines/', inTurn]);
// Beside four machines that install themselves, or the simulation, containers do not become healthy in time.
await computed;
// These wait for the most part, and do so beside each other.
await Promise.all([
  tests('clients of ZooKeeper', ['tests/zookeeper/', inTurn]),
  // Says in one line why there are none of containers on a machine that cannot have them.
  tests('a cluster of containers', ['tests/chaos/', inTurn]),
]);

rmSync(temporary, { recursive: true, force: true });
if (process.env.CI && totals.skipped > 0) {
  totals.failed += 1;
  failures.push('FAILED: tests were skipped, and with CI set all must run: some need root');
}
for (const failure of failures) process.stdout.write(`${failure}\n`);
const minutes = ((Date.now() - started) / 60_000).toFixed(1);
process.stdout.write(`\nAll steps took ${minutes} minutes.\n`);
const skipped = totals.skipped === 0 ? '' : `, ${totals.skipped} skipped`;
process.stdout.write(`${totals.passed} passed, ${totals.failed} failed${skipped}\n`);
process.exit(totals.failed === 0 && totals.passed > 0 ? 0 : 1);
