/** The cluster of `mesozoo up`, of any release, with access to its processes. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, globSync, openSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { connect, type NatsConnection, NatsError } from 'nats';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { REQUEUE_TASKS_SIGNAL } from '#runtime/agent/host/shutdown-report.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { pause, requestJson } from '#tests/cluster/harness.ts';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { type ReleaseCluster, startRelease } from '../services/release-cluster.ts';

const RESEND_MS = 20;
const WAIT_MS_MAX = 600_000;

export class MeasuredCluster {
  readonly release: ReleaseCluster;
  readonly client: NatsConnection;
  readonly data: DataDirectory;
  readonly stop: () => Promise<void>;
  private readonly copies = new Set<ChildProcess>();
  private probeCount = 0;

  private constructor(release: ReleaseCluster, client: NatsConnection) {
    this.release = release;
    this.client = client;
    this.data = new DataDirectory(join(release.directory, 'data'));
    this.stop = registerInterruptCleanup(async () => {
      const exits = [...this.copies].map((copy) => once(copy, 'exit'));
      for (const copy of this.copies) copy.kill(REQUEUE_TASKS_SIGNAL);
      await Promise.all(exits);
      await client.close();
      await release.stop();
    });
  }

  static async start(installation: string): Promise<MeasuredCluster> {
    const release = await startRelease(installation);
    const pass = new DataDirectory(join(release.directory, 'data')).loadSecrets().client;
    const options = { servers: release.natsUrl, user: 'client', pass, maxReconnectAttempts: -1 };
    return new MeasuredCluster(release, await connect(options));
  }

  /** Returns the pids of the supervisor's children whose names match, such as `coord-1`. */
  listPids(names: RegExp): number[] {
    const { children } = this.data.readProcesses();
    return children.filter(({ name }) => names.test(name)).map(({ pid }) => pid);
  }

  /**
   * Starts a process with the command line and environment of the child `name`, but without a
   * supervisor. `args` override the child's arguments.
   */
  startCopy(name: string, logName: string, args: readonly string[]): ChildProcess {
    const [pid] = this.listPids(new RegExp(`^${name}$`));
    const read = (file: string) =>
      readFileSync(`/proc/${pid}/${file}`, 'utf8').split('\0').slice(0, -1);
    const [program, ...original] = read('cmdline');
    const env = Object.fromEntries(read('environ').map((entry) => entry.split(/=(.*)/s, 2)));
    const logPath = this.data.logPath(logName);
    const log = openSync(logPath, 'a');
    const copy = spawn(program!, [...original, ...args], {
      detached: true,
      stdio: ['ignore', log, log],
      env: { ...env, MESOZOO_LOG_FILE: logPath },
    });
    closeSync(log);
    this.copies.add(copy);
    copy.once('exit', () => this.copies.delete(copy));
    return copy;
  }

  /** Retries until a master serves the request, so the request must be idempotent. */
  async ask<Reply>(endpoint: string, request: object = {}, timeoutMs = 15_000): Promise<Reply> {
    return waitFor(`a reply to ${endpoint}`, async () => {
      requireOpen(this.client);
      const reply = await requestJson(this.client, `mz.${endpoint}`, request, timeoutMs).catch(
        ignoreNatsError,
      );
      const error = reply?.error as { code: string; message: string } | undefined;
      if (error?.code === 'BAD_REQUEST') throw new Error(`${endpoint}: ${error.message}`);
      return error === undefined && (reply as Reply | undefined);
    });
  }

  readState(): Promise<ClusterState> {
    return this.ask<ClusterState>('cluster.state', {}, 2000);
  }

  /** Waits until this many masters are candidates in the election. */
  async waitForCandidates(count: number): Promise<void> {
    await waitFor(`${count} masters`, async () => {
      const { children } = await this.ask<{ children: string[] }>('znode.children', {
        path: '/mesos',
      });
      return children.length === count;
    });
  }

  /** Returns the pid of the leading master, which must be one of the supervisor's. */
  async findLeaderPid(): Promise<number> {
    const [name] = /^master-\d+/.exec((await this.readState()).leader.masterId)!;
    return this.listPids(new RegExp(`^${name}$`))[0]!;
  }

  /** Calls `fault`, submits a task, and returns the seconds until that task's process has started. */
  async measureNextStart(fault: () => void): Promise<number> {
    const file = join(this.release.directory, `probe-${this.probeCount++}`);
    const faultAtMs = Date.now();
    fault();
    await submitProbe(this.client, file);
    const [startedAtMs] = await waitFor('the next task', () => {
      const lines = readLines(file);
      return lines.length > 0 && lines;
    });
    return (Number(startedAtMs) - faultAtMs) / 1000;
  }

  /** Counts the log records with this message, in the logs whose names match the glob. */
  countLogged(names: string, message: string): number {
    return globSync(this.data.logPath(names))
      .flatMap(readLines)
      .filter((line) => line.includes(`"${message}"`)).length;
  }

  /**
   * Returns the seconds by which a master has at most asked to extend its session
   * (docs/design/actors.md#busy-hosts).
   */
  readExtensionSeconds(masterId: string): number {
    const extensions = globSync(this.data.logPath('master-*'))
      .flatMap(readLines)
      .filter((line) => line.includes(`"${masterId}"`))
      .map((line) => Number(/"extensionMs":(\d+)/.exec(line)?.[1] ?? 0));
    return Math.max(0, ...extensions) / 1000;
  }

  /** Counts the elections that a master has won since the start. */
  countLeaderships(): number {
    return this.countLogged('master-*', 'recovering');
  }
}

/**
 * Submits a task that writes the wall time of its start to `file`. The request is resent under one
 * idempotency key, because release 1.0.0 loses it.
 */
export async function submitProbe(client: NatsConnection, file: string): Promise<void> {
  const command = `date +%s%3N >> ${file}`;
  const idempotencyKey = basename(file);
  const request = { name: 'probe', command, resources: { cpus: 0.1 }, idempotencyKey };
  let isAccepted = false;
  while (!isAccepted) {
    requireOpen(client);
    requestJson(client, 'mz.task.submit', request).then((reply) => {
      isAccepted ||= reply.error === undefined;
    }, ignoreNatsError);
    await pause(RESEND_MS);
  }
}

/** Ends the loops of a measurement that was given up. */
function requireOpen(client: NatsConnection): void {
  if (client.isClosed()) throw new Error('the cluster has been stopped');
}

/** Polls until `check` returns something other than false or undefined. Rejects after ten minutes. */
export async function waitFor<Value>(
  what: string,
  check: () => Value | false | undefined | Promise<Value | false | undefined>,
  intervalMs = 100,
): Promise<Value> {
  for (const untilMs = performance.now() + WAIT_MS_MAX; performance.now() < untilMs;) {
    const value = await check();
    if (value !== false && value !== undefined) return value;
    await pause(intervalMs);
  }
  throw new Error(`gave up waiting for ${what}`);
}

/** Returns the complete lines of a file, which need not exist. */
export function readLines(path: string): string[] {
  return existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [];
}

/** No responders, or a timeout. */
function ignoreNatsError(error: unknown): undefined {
  if (!(error instanceof NatsError)) throw error;
}
