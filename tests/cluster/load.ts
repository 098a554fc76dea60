/**
 * A steady load of znode writes and task submissions from a plain NATS client. Records which of
 * them were acknowledged.
 */
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { pause, RETRY_TIMEOUT_MS, requestJson } from './harness.ts';

const WRITERS = 8;
const SUBMITTERS = 2;
const TASK_SECONDS = 0.3;
const FINAL = /^TASK_(FINISHED|FAILED|KILLED|ERROR|LOST)$/;

export interface Recovery {
  /** Time from the fault to the reply to the first write that was sent after it. */
  readonly writeMs: number;
  /** Time from the fault to the first start of a task that was submitted after it. */
  readonly launchMs: number;
}

/** Is notified of each success, for time series. */
export interface LoadObserver {
  onWrite(startMs: number, endMs: number): void;
  onTaskStart(atMs: number): void;
}

export interface LoadOptions {
  /** Distinguishes the loads on one cluster. */
  readonly name: string;
  /** The directory in which tasks record their runs, as the tasks see it. */
  readonly directory: string;
  /** How long each writer waits after a write. */
  readonly pauseMs?: number;
  readonly observer?: LoadObserver;
  /** Overrides the default task, which appends its key to `runsFile` and sleeps briefly. */
  readonly task?: (submitter: number, runsFile: string) => { command: string; retry?: object };
}

export class Load {
  private readonly client: NatsConnection;
  private readonly parent: string;
  private readonly options: LoadOptions;
  private running = true;
  private readonly loops: Promise<void>[] = [];
  readonly acknowledgedPaths: string[] = [];
  readonly acknowledgedTasks: string[] = [];
  private readonly starts = new Map<string, number>();
  private readonly submittedAt = new Map<string, number>();
  private readonly writes: { readonly startMs: number; readonly endMs: number }[] = [];

  private constructor(client: NatsConnection, options: LoadOptions) {
    this.client = client;
    this.parent = `/load-${options.name}`;
    this.options = options;
  }

  static async start(client: NatsConnection, options: LoadOptions): Promise<Load> {
    const load = new Load(client, options);
    await load.requestWithRetry('mz.znode.create', { path: load.parent });
    client.subscribe('mz.task.events.*', {
      callback: (_error, message) => {
        const { taskId, state } = message.json<{ taskId: string; state: string }>();
        if (state === 'TASK_RUNNING' || state === 'TASK_FINISHED')
          if (!load.starts.has(taskId)) load.recordStart(taskId);
      },
    });
    for (let index = 0; index < WRITERS; index += 1) load.loops.push(load.write(index));
    for (let index = 0; index < SUBMITTERS; index += 1) load.loops.push(load.submit(index));
    // `stop` reports a loop's error.
    for (const loop of load.loops) loop.catch(() => undefined);
    return load;
  }

  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.loops);
  }

  /**
   * Waits until more than the given numbers of writes and tasks are acknowledged, however slow the
   * host is.
   */
  async waitForAcknowledged(writes: number, tasks: number): Promise<void> {
    while (this.acknowledgedPaths.length <= writes || this.acknowledgedTasks.length <= tasks)
      await Promise.race([pause(10), ...this.loops]);
  }

  /** Waits until writes and launches have resumed after the fault. */
  async waitForRecovery(faultMs: number): Promise<Recovery> {
    for (;;) {
      const write = this.writes.find(({ startMs }) => startMs >= faultMs);
      const launches = [...this.submittedAt]
        .filter(([, submittedMs]) => submittedMs >= faultMs)
        .map(([taskId]) => this.starts.get(taskId))
        .filter((startedMs) => startedMs !== undefined);
      if (write !== undefined && launches.length > 0)
        return { writeMs: write.endMs - faultMs, launchMs: Math.min(...launches) - faultMs };
      await pause(10);
    }
  }

  /** Acknowledged paths that are not in the tree. */
  async findMissingPaths(): Promise<string[]> {
    const present = new Set<string>();
    let after: string | undefined;
    for (;;) {
      const { children, more } = (await this.requestWithRetry('mz.znode.children', {
        path: this.parent,
        linearizable: true,
        limit: 5000,
        ...(after !== undefined && { after }),
      })) as { children: string[]; more: boolean };
      for (const name of children) present.add(`${this.parent}/${name}`);
      after = children.at(-1);
      if (!more) break;
    }
    return this.acknowledgedPaths.filter((path) => !present.has(path));
  }

  /** Waits until every acknowledged task has ended, and returns their states and exit codes. */
  async waitForFinalStates(): Promise<Map<string, { state: string; exitCode?: number }>> {
    const states = new Map<string, { state: string; exitCode?: number }>();
    for (const taskId of this.acknowledgedTasks) {
      for (;;) {
        const task = await this.requestWithRetry('mz.task.get', { taskId });
        if (FINAL.test(String(task.state))) {
          states.set(taskId, task as { state: string; exitCode?: number });
          break;
        }
        await pause(50);
      }
    }
    return states;
  }

  /** Deletes the znodes that the load has created. */
  async removePaths(): Promise<void> {
    for (;;) {
      const { children } = (await this.requestWithRetry('mz.znode.children', {
        path: this.parent,
        linearizable: true,
        limit: 1000,
      })) as { children: string[] };
      const paths = children.map((name) => `${this.parent}/${name}`);
      if (paths.length === 0) break;
      const operations = paths.map((path) => ({ op: 'delete', path }));
      // A batch may fail or lose its reply. The next listing shows what remains.
      await requestJson(this.client, 'mz.znode.multi', { operations }, RETRY_TIMEOUT_MS).catch(() =>
        pause(10),
      );
    }
    await requestJson(this.client, 'mz.znode.delete', { path: this.parent });
  }

  get runsFile(): string {
    return join(this.options.directory, `runs${this.parent.replace('/', '-')}`);
  }

  private recordStart(taskId: string): void {
    const nowMs = performance.now();
    this.starts.set(taskId, nowMs);
    this.options.observer?.onTaskStart(nowMs);
  }

  private async write(writer: number): Promise<void> {
    for (let count = 1; this.running; count += 1) {
      const path = `${this.parent}/${writer}-${count}`;
      const startMs = performance.now();
      await this.requestWithRetry('mz.znode.create', { path, data: String(count) });
      this.acknowledgedPaths.push(path);
      const endMs = performance.now();
      this.writes.push({ startMs, endMs });
      this.options.observer?.onWrite(startMs, endMs);
      if (this.options.pauseMs !== undefined) await pause(this.options.pauseMs);
    }
  }

  private async submit(submitter: number): Promise<void> {
    for (let count = 1; this.running; count += 1) {
      const submittedMs = performance.now();
      const key = `${this.parent.slice(1)}-${submitter}-${count}`;
      const { taskId } = await this.requestWithRetry('mz.task.submit', {
        name: key,
        command: `echo ${key} >> ${this.runsFile}; sleep ${TASK_SECONDS}`,
        ...this.options.task?.(submitter, this.runsFile),
        resources: { cpus: 0.01, mem: 16 },
        idempotencyKey: key,
      });
      this.acknowledgedTasks.push(String(taskId));
      this.submittedAt.set(String(taskId), submittedMs);
      await pause(100);
    }
  }

  /**
   * Retries a request on transient errors. NODE_EXISTS counts as success, because an earlier try
   * created the znode.
   */
  private async requestWithRetry(
    subject: string,
    request: object,
  ): Promise<Record<string, unknown>> {
    for (;;) {
      try {
        const reply = await requestJson(this.client, subject, request, RETRY_TIMEOUT_MS);
        const error = reply.error as { code: string; message: string } | undefined;
        if (error === undefined || error.code === 'NODE_EXISTS') return reply;
        const transientCodes = ['UNAVAILABLE', 'NOT_LEADER', 'TIMEOUT', 'CONNECTION_LOST'];
        if (![...transientCodes, 'TOO_MANY_REQUESTS'].includes(error.code))
          throw new TypeError(`${subject}: ${error.code} ${error.message}`);
      } catch (error) {
        if (error instanceof TypeError) throw error;
        // No responder or a timeout: retry.
      }
      await pause(10);
    }
  }
}
