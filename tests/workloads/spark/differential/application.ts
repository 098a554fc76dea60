/** Submits an application to a manager, and observes it from the outside. */
import { spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFailed, onTestFinished } from 'vitest';
import { pause } from '#tests/cluster/harness.ts';
import { JAVA_OPTIONS } from '../driver.ts';
import type { Environment, Manager } from './managers.ts';

/** Every process of an application has this variable. */
const MARKER = 'SPARK_TEST_APPLICATION';
const CLEANUP_TIMEOUT_MS = 90_000;

/** An application with one executor of three cores. It ends with the test at the latest. */
export class Application {
  /** The working directory of the submitting command. */
  readonly directory = mkdtempSync(join(tmpdir(), 'mesozoo-spark-'));
  private readonly id = randomUUID();
  private readonly manager: Manager;
  private exitCode: number | undefined;
  private log = '';

  constructor(manager: Manager) {
    this.manager = manager;
    for (const name of ['events', 'scratch']) mkdirSync(join(this.directory, name));
    onTestFailed(() => console.error(this.log.replace(/^\s+at .*\n/gm, '').slice(-6000)));
    onTestFinished(() => {
      spawnSync('kill', ['-KILL', ...this.listProcesses()]);
      rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  /** Returns the id of the submitting process, which leads a process group as in a shell. */
  submit(args: readonly string[], env: Environment = {}): number {
    const { directory, manager } = this;
    const settings = [
      'executor.cores=3',
      'cores.max=3',
      'ui.enabled=false',
      // A busy host may need more than the default of 30 s to start an executor.
      'scheduler.maxRegisteredResourcesWaitingTime=500s',
      ...['enabled=true', `dir=${directory}/events`, 'compress=false', 'rolling.enabled=false'].map(
        (setting) => `eventLog.${setting}`,
      ),
      `executorEnv.${MARKER}=${this.id}`,
      'executorEnv.SPARK_LOCAL_IP=127.0.0.1',
      `executorEnv.JAVA_TOOL_OPTIONS=${JAVA_OPTIONS}`,
    ].flatMap((setting) => ['-c', `spark.${setting}`]);
    const [program, ...words] = manager.submit;
    const child = spawn(program!, [...words, ...settings, ...args], {
      cwd: directory,
      env: {
        ...manager.env,
        [MARKER]: this.id,
        SPARK_LOCAL_DIRS: `${directory}/scratch`,
        JAVA_TOOL_OPTIONS: `${JAVA_OPTIONS} -Djava.io.tmpdir=${directory}/scratch`,
        ...env,
      },
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => {
        this.log += data;
      });
    child.on('exit', (code, signal) => {
      this.exitCode = code ?? 128 + constants.signals[signal!];
    });
    return child.pid!;
  }

  /** Resolves with the content of `report.json`. Rejects if the command exits without it. */
  async waitForReport<Report>(): Promise<Report> {
    const path = join(this.directory, 'report.json');
    while (!existsSync(path)) {
      if (this.exitCode !== undefined) throw new Error(`exit code ${this.exitCode}, and no report`);
      await pause(200);
    }
    return JSON.parse(readFileSync(path, 'utf8'));
  }

  /** Resolves with the exit code as a shell reports it. */
  async waitForExit(): Promise<number> {
    while (this.exitCode === undefined) await pause(200);
    return this.exitCode;
  }

  /** `files` has the scratch directories below the manager's directory. */
  async listRemains() {
    const pattern = '.*/(blockmgr|executor|userFiles)-[0-9a-f]{8}-[^/]*';
    const find = ['-regextype', 'posix-extended', '-regex', pattern, '-prune'];
    const { stdout } = spawnSync('find', [this.manager.directory, ...find], { encoding: 'utf8' });
    return {
      tasks: await this.manager.countTasks(),
      processes: this.listProcesses().length,
      files: stdout.split('\n').filter(Boolean),
    };
  }

  /** Returns what remains when the manager has had time to clean up. */
  async waitForCleanup() {
    const deadlineMs = performance.now() + CLEANUP_TIMEOUT_MS;
    for (;;) {
      const remains = await this.listRemains();
      const isClean = remains.tasks + remains.processes + remains.files.length === 0;
      if (isClean || performance.now() > deadlineMs) return remains;
      await pause(1000);
    }
  }

  /** Tells whether a driver has left its blocks in the submitter's scratch directory. */
  hasDriverFiles(): boolean {
    return readdirSync(join(this.directory, 'scratch')).some((name) => name.startsWith('blockmgr'));
  }

  /** Returns the first event of this type in Spark's event log, as the history server gets it. */
  findEvent<Event>(type: string): Event | undefined {
    const events = join(this.directory, 'events');
    const name = readdirSync(events).find((name) => !name.startsWith('.'))!;
    const lines = readFileSync(join(events, name), 'utf8').split('\n');
    const line = lines.find((line) => line.startsWith(`{"Event":"SparkListener${type}"`));
    return line === undefined ? undefined : JSON.parse(line);
  }

  private listProcesses(): string[] {
    const search = `grep -lsF ${MARKER}=${this.id} /proc/[0-9]*/environ`;
    return spawnSync('sh', ['-c', search], { encoding: 'utf8' }).stdout.match(/\d+/g) ?? [];
  }
}

export const NOTHING = { tasks: 0, processes: 0, files: [] };

export interface ExecutorAdded {
  readonly 'Executor Info': Record<'Log Urls' | 'Attributes', Record<string, string>>;
}
