/** Runs the steps of scripts/test.mjs as child processes and adds up their results. */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, cpus, setPriority, tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { compileCache, root } from '../cli/launcher/install.mjs';
import { killLeftoverProcesses, runMarker } from './leftover-processes.mjs';

const SLOWEST_FILES_SHOWN = 10;
const [FAILURE_START_CHARACTERS, FAILURE_END_CHARACTERS] = [400, 1_000];
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'];
/** The running steps that have a session of their own. */
const sessionLeaders = new Set();

const environment = {
  ...process.env,
  ...runMarker,
  // Tools start with "env node", so our Node comes first. Debian installs nats-server in /usr/sbin.
  PATH: `${root}/node_modules/.bin:${process.env.PATH}:/usr/local/sbin:/usr/sbin:${root}/.mesozoo/bin`,
  NODE_COMPILE_CACHE: compileCache,
};

export class TestRun {
  #startedMs = Date.now();
  #reports = mkdtempSync(join(tmpdir(), 'mesozoo-test-'));
  #totals = { passed: 0, failed: 0, skipped: 0 };
  /** Repeated at the end, because the output before it has thousands of lines. */
  #failures = [];
  #files = [];
  #stages = [];
  /** Says which tests were skipped, and how to run them. */
  #skips = [];
  #maySkip;
  #environment;

  /** Without `maySkip`, a skipped test fails the run. `isLong` selects the long form of each test. */
  constructor({ maySkip, isLong }) {
    this.#environment = { ...environment, ...(isLong && { MESOZOO_TEST_LONG: '1' }) };
    this.#maySkip = maySkip;
  }

  /** Runs a command that counts as one test. */
  async step(title, ...command) {
    this.#totals[(await this.#spawn(title, command)) ? 'passed' : 'failed'] += 1;
  }

  /**
   * Installs what the test files need, and returns those that can run. Each of the others counts as
   * one skipped test. `command` is what the user has typed.
   */
  async installPrerequisites(files, { maySudo, command }) {
    const path = join(this.#reports, 'prerequisites.json');
    const options = [`--report=${path}`, ...(maySudo ? ['--install'] : [])];
    const script = 'tests/prerequisites/main.ts';
    await this.step('set-up: prerequisites', 'node', script, ...options, ...files);
    if (!existsSync(path)) return [];
    const skipped = JSON.parse(readFileSync(path, 'utf8'));
    for (const [name, remedy] of new Map(skipped.flatMap(({ missing }) => missing))) {
      const affected = skipped.filter(({ missing }) => new Map(missing).has(name));
      this.#skips.push(`Skipped without ${name}: ${remedy}.`);
      this.#skips.push(...affected.map(({ file }) => `  ${file}`));
    }
    if (skipped.length > 0 && process.getuid() !== 0)
      this.#skips.push(`To install the Debian packages with sudo: ${command} --install`);
    this.#totals.skipped += skipped.length;
    return files.filter((file) => !skipped.some((each) => each.file === file));
  }

  /** Runs Vitest and counts its tests. With `sessionNice` it gets a session of that priority. */
  async vitest(title, args, { sessionNice } = {}) {
    const path = join(this.#reports, `${title.replace(/\W+/g, '-')}.json`);
    const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${path}`];
    const command = ['vitest', 'run', ...args, ...reporters];
    const succeeded = await this.#spawn(title, command, sessionNice);
    const report = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
    this.#totals.passed += report.numPassedTests ?? 0;
    this.#totals.skipped += report.numPendingTests ?? 0;
    // A file that fails to load has no tests to count, but must fail the run.
    this.#totals.failed += Math.max(report.numFailedTests ?? 0, succeeded ? 0 : 1);
    for (const result of report.testResults ?? []) {
      const { name, status: fileStatus, startTime, endTime, message, assertionResults } = result;
      const file = relative(root, name);
      this.#files.push({ file, seconds: (endTime - startTime) / 1000 });
      if (message) this.#failures.push(`  ${file}\n    ${abbreviate(message)}`);
      for (const { status, fullName, failureMessages } of assertionResults) {
        if (status === 'failed')
          this.#failures.push(`  ${file}: ${fullName}\n    ${abbreviate(failureMessages[0])}`);
        // A failed hook also skips the tests of its file. Root is the only other condition.
        else if (status === 'skipped' && fileStatus !== 'failed')
          this.#skips.push(`Skipped, run the command as root: ${file}: ${fullName}`);
      }
    }
  }

  /** Lists in the summary the test files that only the long form runs. */
  noteLongOnly(files) {
    if (files.length === 0) return;
    this.#skips.push('Not run; name their paths, or use "npm test -- long":');
    this.#skips.push(...files.map((file) => `  ${file}`));
  }

  /** Prints the summary, whose last line is "N passed, N failed". Resolves with the exit code. */
  async finish() {
    rmSync(this.#reports, { recursive: true, force: true });
    const totals = this.#totals;
    if (!this.#maySkip && totals.skipped > 0) {
      totals.failed += 1;
      this.#failures.push('FAILED: tests were skipped, which this run does not allow.');
    }
    const leftovers = await killLeftoverProcesses();
    if (leftovers.length > 0) {
      totals.failed += 1;
      this.#failures.push('FAILED: tests left these processes running. They are killed now.');
      this.#failures.push(...leftovers.map((commandLine) => `  ${commandLine.slice(0, 300)}`));
    }
    console.log('\nSlowest test files:');
    const slowest = this.#files.sort((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_FILES_SHOWN);
    for (const { file, seconds } of slowest)
      console.log(`${seconds.toFixed(1).padStart(7)} s  ${file}`);
    this.#printStages();
    for (const line of [...this.#skips, ...this.#failures]) console.log(line);
    console.log(
      `\nAll steps took ${((Date.now() - this.#startedMs) / 60_000).toFixed(1)} minutes.`,
    );
    const skipped = totals.skipped === 0 ? '' : `, ${totals.skipped} skipped`;
    console.log(`${totals.passed} passed, ${totals.failed} failed${skipped}`);
    return totals.failed === 0 && totals.passed > 0 ? 0 : 1;
  }

  #printStages() {
    console.log('\nStages:\n  start  wall time  host busy');
    for (const { title, startedMs, seconds, busyPercent } of this.#stages) {
      const start = ((startedMs - this.#startedMs) / 1000).toFixed(0).padStart(5);
      console.log(`${start} s${seconds.padStart(9)} s${busyPercent.padStart(9)} %  ${title}`);
    }
  }

  async #spawn(title, [program, ...args], sessionNice) {
    console.log(`\n── ${title}`);
    const stage = { title, startedMs: Date.now() };
    this.#stages.push(stage);
    const cpuBefore = readCpuTimes();
    const detached = sessionNice !== undefined;
    const options = { cwd: root, stdio: 'inherit', env: this.#environment, detached };
    const child = spawn(program, args, options);
    if (detached)
      child.once('spawn', () => {
        setSessionNice(child, sessionNice);
        forwardStopSignals(child);
      });
    const status = await new Promise((resolve) => {
      child.on('error', (error) => {
        console.log(error.message);
        resolve(1);
      });
      child.on('close', resolve);
    });
    const cpu = readCpuTimes();
    const idleShare = (cpu.idleMs - cpuBefore.idleMs) / (cpu.totalMs - cpuBefore.totalMs || 1);
    stage.busyPercent = (100 * (1 - idleShare)).toFixed(0);
    stage.seconds = ((Date.now() - stage.startedMs) / 1000).toFixed(1);
    console.log(`${status === 0 ? 'ok' : 'FAILED'}: ${title} (${stage.seconds} s)`);
    if (status !== 0) this.#failures.push(`FAILED: ${title}`);
    return status === 0;
  }
}

/**
 * Keeps both ends of a long failure message, and our own stack frames. The message of a failed
 * command begins with the command, but ends with the cause.
 */
function abbreviate(failure = '') {
  const text = failure.replace(/\n +at .*(node_modules|node:internal)\/.*/g, '');
  if (text.length <= FAILURE_START_CHARACTERS + FAILURE_END_CHARACTERS) return text;
  return `${text.slice(0, FAILURE_START_CHARACTERS)} […] ${text.slice(-FAILURE_END_CHARACTERS)}`;
}

/**
 * Sets the cpu priority of a child that leads its own session. Linux divides cpu time among sessions
 * first ("autogroup" in sched(7)), and each server of a test cluster has its own session. The child's
 * nice value alone would therefore not count against them.
 */
function setSessionNice(child, nice) {
  // Servers inherit this value, and must not start with a raised priority.
  if (nice > 0) setPriority(child.pid, nice);
  try {
    writeFileSync(`/proc/${child.pid}/autogroup`, String(nice));
  } catch {
    // The kernel has no autogroups, or this account may not raise a priority.
  }
}

/** The terminal's signals do not reach another session, so we pass them on. */
function forwardStopSignals(child) {
  if (sessionLeaders.size === 0)
    for (const signal of STOP_SIGNALS) process.on(signal, stopSessions);
  sessionLeaders.add(child);
  child.once('exit', () => {
    sessionLeaders.delete(child);
    if (sessionLeaders.size === 0)
      for (const signal of STOP_SIGNALS) process.off(signal, stopSessions);
  });
}

function stopSessions(signal) {
  for (const { pid } of sessionLeaders) process.kill(-pid, signal);
  process.exit(128 + constants.signals[signal]);
}

/** Returns the host's times since boot, summed over its cores. */
function readCpuTimes() {
  const sum = (values) => values.reduce((total, value) => total + value, 0);
  const times = cpus().map((cpu) => cpu.times);
  return {
    idleMs: sum(times.map(({ idle }) => idle)),
    totalMs: sum(times.flatMap(Object.values)),
  };
}
