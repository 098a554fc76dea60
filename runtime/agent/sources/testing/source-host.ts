/** An agent's sources and real processes, with a leader in memory that serves their objects. */
import { chmodSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { processExecutor } from '#actors/agent/executors/process.ts';
import { parseTask } from '#actors/agent/launch/launch-spec.ts';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import { type TaskDescription, taskInfo } from '#actors/framework/sdk/task-info.ts';
import type { LaunchFailure, ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import type { SourceStep } from '#actors/ports/sources.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import { compressBatch, hashObject } from '#actors/shared/source-batches.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { GIB } from '#protocol/core/units.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { LaunchSource } from '#protocol/sources/fields.ts';
import { decodeHashes, groupIntoBatches, type ObjectHash } from '#protocol/sources/objects.ts';
import { buildSource, type SourceItem, splitIntoChunks } from '#protocol/sources/tree.ts';
import type { CgroupManager } from '../../cgroups/cgroup-manager.ts';
import { ContainerProcesses } from '../../containers/container-processes.ts';
import { ReaderPool } from '../../file-readers/reader-pool.ts';
import { getWorkDirectory } from '../../sandbox/layout.ts';
import { LocalSources } from '../sources.ts';

/** A text that begins with `#!` is executable. */
export type Files = Record<string, string | Uint8Array | { readonly link: string }>;
export type TaskSettings = Partial<TaskDescription & Omit<LaunchSource, 'id'>>;

export interface HostOptions {
  readonly cacheBytes?: number;
  readonly dockerSocket?: string;
  readonly createCgroups?: (data: string) => CgroupManager;
}

export const seal = new Seal('system:secret');

export class SourceHost {
  readonly data = mkdtempSync(join(tmpdir(), 'mesozoo-sources-'));
  readonly sandboxes = join(this.data, 'sandboxes');
  /** The objects that the leader has sent. */
  readonly served: ObjectHash[] = [];
  /** Sees each reply of the leader, and may change it or throw. */
  intercept = async (objects: Uint8Array[]): Promise<Uint8Array[]> => objects;
  processes!: ContainerProcesses;
  sources!: LocalSources;
  private readonly options: HostOptions;
  private readonly objects = new Map<ObjectHash, Uint8Array>();
  private readonly readers = new ReaderPool();

  constructor(options: HostOptions = {}) {
    this.options = options;
    chmodSync(this.data, 0o755);
    this.open([]);
  }

  /** Returns the id of the source. */
  upload(files: Files): string {
    const store = (object: Uint8Array) => {
      this.objects.set(hashObject(object), object);
      return hashObject(object);
    };
    const items = Object.entries(files).map(([path, content]): SourceItem => {
      if (typeof content === 'object' && 'link' in content)
        return { path, kind: 'link', target: content.link };
      const bytes = Buffer.from(content);
      const mode = bytes.toString('latin1', 0, 2) === '#!' ? 0o755 : 0o644;
      const chunks = splitIntoChunks(bytes).map(store);
      return { path, kind: 'file', mode, size: bytes.length, chunks };
    });
    return buildSource(items, store).id;
  }

  createTask(id: string, command: string, settings: TaskSettings = {}): AssignedTask {
    const { owner = 'ada', install, directory, ...rest } = settings;
    const attemptId = `${crypto.randomUUID().slice(0, 8)}.1` as AttemptId;
    const described = taskInfo({
      id: attemptId,
      on: { agent_id: { value: 'agent' } },
      resources: { ...NOTHING, cpus: 1 },
      command,
      launchSource: { id, owner, install, directory },
      ...rest,
    });
    const info = parseTask(described, seal);
    if ('error' in info) throw new Error(info.error);
    return { attemptId, info, executor: 'process' };
  }

  prepare(task: AssignedTask) {
    const steps: SourceStep[] = [];
    const { promise: done, resolve } = Promise.withResolvers<LaunchFailure | undefined>();
    const request = { source: task.info.command!.source!, spec: this.executor.describe!(task) };
    const { cancel } = this.sources.prepare(
      { ...request, hasUris: false },
      (step) => steps.push(step),
      resolve,
    );
    return { steps, done, cancel };
  }

  /** Prepares and runs a task. `output` has its stdout and stderr, or the reason for a failed launch. */
  async run(id: string, command: string, settings?: TaskSettings) {
    const task = this.createTask(id, command, settings);
    const { attemptId } = task;
    const { steps, done } = this.prepare(task);
    const launched =
      (await done) ??
      (await new Promise<ProcessIdentity | LaunchFailure>((started) =>
        this.executor.launch(task, started),
      ));
    const result = { attemptId, steps, work: this.getWork(attemptId) };
    if ('failure' in launched) return { ...result, output: launched.failure };
    await new Promise<ProcessEnd>((ended) => this.processes.watch(attemptId, launched, ended));
    return { ...result, output: this.read(attemptId, 'stdout') + this.read(attemptId, 'stderr') };
  }

  read(sandbox: string, stream: 'stdout' | 'stderr'): string {
    return Buffer.from(
      this.processes.readOutput(sandbox, stream, 0, 2 ** 22)?.bytes ?? [],
    ).toString();
  }

  getWork(sandbox: string): string {
    return getWorkDirectory(join(this.sandboxes, sandbox));
  }

  listCache(): string[] {
    return readdirSync(join(this.sandboxes, '.sources/cache'));
  }

  listInstalls(): string[] {
    return readdirSync(this.sandboxes).filter((name) => name.startsWith('install-'));
  }

  /** As after `kill -9`, running installs go on. */
  restart(attemptIds: readonly string[] = []): void {
    this.processes.close();
    this.open(attemptIds);
  }

  close(): void {
    this.sources.close();
    this.processes.close();
    this.readers.close();
    rmSync(this.data, { recursive: true, force: true, maxRetries: 5 });
  }

  get executor(): ReturnType<typeof processExecutor> {
    return processExecutor(this.processes, { hostname: 'host-1' }, seal);
  }

  private open(attemptIds: readonly string[]): void {
    const { cacheBytes = GIB, dockerSocket = 'off', createCgroups } = this.options;
    const cgroups = createCgroups?.(this.data);
    const processes = new ContainerProcesses(this.sandboxes, silentLog, cgroups, { dockerSocket });
    this.processes = processes;
    this.sources = new LocalSources({
      sandboxes: this.sandboxes,
      discard: (directory) => processes.trash.add(directory),
      processes,
      requestObjects: (_, hashes) => this.serve(decodeHashes(hashes)),
      resolveUser: (account) => this.readers.resolveOtherUser(account),
      cacheBytes,
      installTimeoutMs: 600_000,
    });
    this.sources.open(attemptIds);
  }

  private async serve(hashes: readonly ObjectHash[]) {
    if (!hashes.every((hash) => this.objects.has(hash)))
      throw new MesozooError('NO_SOURCE', 'no master has the source');
    const [first] = groupIntoBatches(hashes.map((hash) => this.objects.get(hash)!));
    const objects = await this.intercept(first!);
    this.served.push(...hashes.slice(0, objects.length));
    return { batch: compressBatch(objects), count: objects.length };
  }
}
