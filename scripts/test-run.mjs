/** Runs the steps of scripts/test.mjs as child processes and adds up their results. */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { compileCache, root } from '../cli/launcher/install.mjs';
import { readCpuSeconds, readHostCpuSeconds } from '../tests/support/cpu-time.mjs';
import { killLeftoverProcesses, runMarker } from './leftover-processes.mjs';

/** The summary omits the files that take less, which are most of the quick tier. */
const FILE_SHOWN_MIN_SECONDS = 1;
const [FAILURE_START_CHARACTERS, FAILURE_END_CHARACTERS] = [400, 1_000];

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
  #fileTimesPath = join(this.#reports, 'file-times.jsonl');
  #stages = [];
  /** The cpu time of the steps that have ended. */
  #stepsCpuSeconds = readCpuSeconds('self').children;
  /** Says which tests were skipped, and how to run them. */
  #skips = [];
  #maySkip;
  #environment;

  /** Without `maySkip`, a skipped test fails the run. `isLong` selects the long form of each test. */
  constructor({ maySkip, isLong }) {
    this.#environment = {
      ...environment,
      TEST_FILE_TIMES: this.#fileTimesPath,
      ...(isLong && { MESOZOO_TEST_LONG: '1' }),
    };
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
    const path = join(this.#reports, `${this.#stages.length}.json`);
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

  /** Runs Vitest and counts its tests. */
  async vitest(title, args) {
    const path = join(this.#reports, `${this.#stages.length}.json`);
    const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${path}`];
    const command = ['vitest', 'run', ...args, ...reporters];
    const succeeded = await this.#spawn(title, command);
    const report = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
    this.#totals.passed += report.numPassedTests ?? 0;
    this.#totals.skipped += report.numPendingTests ?? 0;
    // A file that fails to load has no tests to count, but must fail the run.
    this.#totals.failed += Math.max(report.numFailedTests ?? 0, succeeded ? 0 : 1);
    for (const result of report.testResults ?? []) {
      const { name, status: fileStatus, message, assertionResults } = result;
      const file = relative(root, name);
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

  /** Prints the summary, whose last line is "N passed, N failed". Resolves with the exit code. */
  async finish() {
    this.#printFiles();
    this.#printStages();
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
    for (const line of [...this.#skips, ...this.#failures]) console.log(line);
    console.log(
      `\nAll steps took ${((Date.now() - this.#startedMs) / 60_000).toFixed(1)} minutes.`,
    );
    const skipped = totals.skipped === 0 ? '' : `, ${totals.skipped} skipped`;
    console.log(`${totals.passed} passed, ${totals.failed} failed${skipped}`);
    return totals.failed === 0 && totals.passed > 0 ? 0 : 1;
  }

  #printFiles() {
    if (!existsSync(this.#fileTimesPath)) return;
    const files = readFileSync(this.#fileTimesPath, 'utf8')
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line))
      .filter((file) => Math.max(file.cpuSeconds, file.wallSeconds) >= FILE_SHOWN_MIN_SECONDS)
      .sort((a, b) => a.wallSeconds - b.wallSeconds);
    console.log(`\nTest files that took ${FILE_SHOWN_MIN_SECONDS} s or more:\n     wall      cpu`);
    for (const { path, wallSeconds, cpuSeconds } of files)
      console.log(`${formatColumns(wallSeconds, cpuSeconds)}  ${relative(root, path)}`);
  }

  #printStages() {
    console.log('\nStages:\n    start     wall      cpu host cpu');
    for (const { title, startedMs, wallSeconds, cpuSeconds, hostCpuSeconds } of this.#stages) {
      const startSeconds = (startedMs - this.#startedMs) / 1000;
      const columns = formatColumns(startSeconds, wallSeconds, cpuSeconds, hostCpuSeconds);
      console.log(`${columns}  ${title}`);
    }
    console.log('A shared cluster counts for its stage, and daemons and containers for the host.');
  }

  async #spawn(title, [program, ...args]) {
    console.log(`\n── ${title}`);
    const stage = { title, startedMs: Date.now() };
    this.#stages.push(stage);
    const hostCpuSecondsBefore = readHostCpuSeconds();
    const child = spawn(program, args, { cwd: root, stdio: 'inherit', env: this.#environment });
    const status = await new Promise((resolve) => {
      child.on('error', (error) => {
        console.log(error.message);
        resolve(1);
      });
      child.on('close', resolve);
    });
    // The kernel adds a child's time to ours when it exits, so steps may overlap.
    stage.cpuSeconds = readCpuSeconds('self').children - this.#stepsCpuSeconds;
    this.#stepsCpuSeconds += stage.cpuSeconds;
    stage.hostCpuSeconds = readHostCpuSeconds() - hostCpuSecondsBefore;
    stage.wallSeconds = (Date.now() - stage.startedMs) / 1000;
    console.log(`${status === 0 ? 'ok' : 'FAILED'}: ${title} (${stage.wallSeconds.toFixed(1)} s)`);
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

function formatColumns(...seconds) {
  return seconds.map((each) => `${each.toFixed(1).padStart(7)} s`).join('');
}
