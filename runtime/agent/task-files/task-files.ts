/**
 * Implements the TaskFiles port with the local disk, HTTP and NATS. Uses `artifacts`, `inputs` and
 * `cache` in the agent's data directory.
 */

import { once } from 'node:events';
import { join, resolve } from 'node:path';
import { LOGIN_QUERY_TIMEOUT_MS } from '#actors/agent/exec/exec-sessions.ts';
import { createRequestClient, type RequestClient } from '#actors/client/request-client.ts';
import { getTrustedClock } from '#actors/core/retention-clock.ts';
import type { HttpResponse, Ports, Subscription } from '#actors/ports/actor.ts';
import type { AttemptExit, DiskSpace, TaskFiles, Transfer } from '#actors/ports/task-files.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { publishReply } from '#actors/shared/replies.ts';
import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { detectFormat } from '#protocol/core/codec.ts';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { MIB } from '#protocol/core/units.ts';
import type { CallReply } from '#protocol/nats/calls.ts';
import { isReplySubject, type Subjects } from '#protocol/nats/subjects.ts';
import { finishPattern } from '#protocol/tasks/spec/file-patterns.ts';
import {
  type AttemptLocation,
  FILES_PATH,
  type FileAccess,
  type FileReplies,
  type InputSource,
} from '#protocol/tasks/spec/task-files.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { getCurrentAccount } from '../../auth/current-account.ts';
import { tryRead } from '../../basics/try-read.ts';
import type { HttpTls } from '../../net/http/tls-port.ts';
import type { ProcessConfig } from '../../process/config.ts';
import { makeTraversable } from '../../storage/traversable.ts';
import type { PulledImages } from '../containers/docker/pulled-images.ts';
import { Fetcher } from '../fetcher/fetcher.ts';
import { isFull, toFileError } from '../file-readers/file-errors.ts';
import { ReaderPool } from '../file-readers/reader-pool.ts';
import { measureDiskSpace } from '../host/disk-space.ts';
import { removeDirectories } from '../host/remove-directories.ts';
import { OutputRotator } from '../rotation/rotation.ts';
import { adjustReserve, freeDisk } from '../sandbox/disk-reserve.ts';
import { getWorkDirectory } from '../sandbox/layout.ts';
import type { InstallProcesses } from '../sources/installer.ts';
import { LocalSources } from '../sources/sources.ts';
import { VolumeExporter } from '../volume-transfer/exporter.ts';
import { ArtifactStore } from './artifact-store.ts';
import {
  type FileRequester,
  post,
  RETRY_TIMEOUT_MS,
  requestArtifacts,
  withRetries,
} from './client.ts';
import { formatEndReport, getEndReportTimeoutMs } from './end-report.ts';
import { fetchInputs, listAttemptsWithInputs, PARTIAL_SUFFIX } from './inputs.ts';
import { RevocationChecker } from './revocation-checker.ts';
import { createSandboxFiles } from './sandbox-files.ts';
import { FileServer, type ServerDeps } from './server.ts';

const IMAGES_QUERY_TIMEOUT_MS = 5_000;
const statuses: Partial<Record<ErrorCode, number>> = {
  AUTH_FAILED: 403,
  NOT_ALLOWED: 403,
  NO_FILE: 404,
  TOO_MANY_REQUESTS: 429,
};

export interface TaskFilesOptions extends Pick<ServerDeps, 'runAsRoot'> {
  readonly data: string;
  readonly images?: PulledImages;
  readonly subjects: Subjects;
  readonly seal: Seal;
  /** The advertised URL of the agent's HTTP port; undefined if it has none. */
  readonly url: string | undefined;
  readonly tls?: HttpTls | undefined;
  /** The absolute path of the directory of all sandboxes. */
  readonly sandboxes: string;
  /** Immediately removes a directory under `sandboxes`. */
  readonly discard: (directory: string) => void;
  readonly processes: InstallProcesses;
  readonly limits: Pick<
    ProcessConfig<'agent'>,
    | 'streamMib'
    | 'fetchMib'
    | 'fetchSeconds'
    | 'fetchStallSeconds'
    | 'fetchCacheMib'
    | 'sourceCacheMib'
  >;
}

export class LocalTaskFiles implements TaskFiles {
  readonly rotation: OutputRotator;
  readonly sandboxes: TaskFiles['sandboxes'];
  readonly artifacts: TaskFiles['artifacts'];
  readonly sources: LocalSources;
  private readonly fetcher: Fetcher;
  private readonly ports: Ports;
  private readonly options: TaskFilesOptions;
  private readonly inputs: string;
  private readonly store: ArtifactStore;
  private readonly requests: RequestClient;
  private readonly readers = new ReaderPool();
  private readonly account = getCurrentAccount();
  private readonly transfers = new Set<AbortController>();
  private freeing: Promise<void> | undefined;
  private opened: { agentId: string; server: FileServer; subscription: Subscription } | undefined;

  constructor(ports: Ports, options: TaskFilesOptions) {
    this.ports = ports;
    this.options = options;
    this.inputs = resolve(options.data, 'inputs');
    makeTraversable(this.inputs);
    this.store = new ArtifactStore(resolve(options.data, 'artifacts'));
    this.artifacts = this.store.toKeptDirectories(this.warn);
    this.requests = createRequestClient(ports, options.subjects);
    const { sandboxes, discard, limits } = options;
    this.sandboxes = createSandboxFiles(sandboxes, this.readers, ports.log);
    this.rotation = new OutputRotator({
      sandboxes,
      keepBytes: limits.streamMib * MIB,
      log: ports.log,
    });
    this.fetcher = new Fetcher({
      sandboxes,
      discard,
      cache: resolve(options.data, 'cache'),
      cacheBytes: limits.fetchCacheMib * MIB,
      bytesMax: limits.fetchMib * MIB,
      timeoutMs: limits.fetchSeconds * 1000,
      stallMs: limits.fetchStallSeconds * 1000,
      readZnode: (path, signal) => this.readZnode(path, signal),
    });
    this.sources = new LocalSources({
      sandboxes,
      discard,
      processes: options.processes,
      requestObjects: ({ id, owner, grant = '' }, hashes) =>
        this.requests.call('agent.request.source', { id, owner, grant, hashes }),
      resolveUser: (account) => this.readers.resolveOtherUser(account),
      cacheBytes: limits.sourceCacheMib * MIB,
      installTimeoutMs: limits.fetchSeconds * 1000,
    });
  }

  open(
    agentId: string,
    attemptIds: readonly string[],
    mayAnswer: () => boolean,
    onOutputRead: ServerDeps['onOutputRead'],
  ): void {
    const { store, readers, getRoots, expandPattern } = this;
    const { seal, subjects } = this.options;
    const { transport } = this.ports;
    const { tls } = this.options;
    const url = this.options.url?.replace(/\/?$/, FILES_PATH);
    const revocations = new RevocationChecker(
      (name) =>
        this.requests.call('agent.request.login', { name }, { deadlineMs: LOGIN_QUERY_TIMEOUT_MS }),
      this.ports.log,
    );
    const { runAsRoot } = this.options;
    const volumes = resolve(this.options.data, 'volumes');
    const server = new FileServer({
      agentId,
      seal,
      store,
      readers,
      revocations,
      locate: () =>
        tls && url?.startsWith('http:')
          ? { url: url.replace('http', 'https'), fingerprint: tls.identity.fingerprint }
          : { url },
      volumes,
      exporter: new VolumeExporter({ root: volumes, runAsRoot, log: this.ports.log }),
      runAsRoot,
      getRoots,
      expandPattern,
      onOutputRead,
    });
    const subscription = transport.subscribe(subjects.filesAt(agentId), ({ payload, reply }) => {
      if (reply === undefined || !isReplySubject(reply, transport.replyPrefixes)) return;
      // This agent's data directory may be a copy whose original still runs, with the same id and
      // subject. It answers nothing until a master has accepted it.
      if (!mayAnswer()) return;
      server
        .handleBytes(payload, 'nats')
        .then(({ body, error }) => publishReply(transport, reply, body, { error }))
        .catch(this.warn);
    });
    this.opened = { agentId, server, subscription };
    this.sources.open(attemptIds);
    for (const attemptId of listAttemptsWithInputs(this.inputs))
      if (!attemptIds.includes(attemptId)) this.dropInputs(attemptId);
  }

  answer(request: Uint8Array, done: (answer: HttpResponse) => void): void {
    void this.opened!.server.handleBytes(request, 'direct').then(({ body, error }) => {
      const status = error === undefined ? 200 : (statuses[error.code] ?? 400);
      done({ status, contentType: `application/${detectFormat(request)}`, body });
    });
  }

  readonly fetch: TaskFiles['fetch'] = ({ attemptId, user }, done) =>
    this.transfer(
      (signal) => {
        const fetchAll = async () =>
          fetchInputs(join(this.inputs, attemptId), {
            user: await this.readers.resolveOtherUser(user),
            sources: this.fetchSources(attemptId.slice(0, attemptId.indexOf('.')), signal),
            connect: (agent) => this.createRequester(agent, signal),
          });
        // A grant is the master's signed permission to read a task's files. If the cluster's secret
        // is rotated during a transfer, its grants become invalid. We then start once more, which
        // gets new grants and continues the partial files.
        return fetchAll().catch((error: MesozooError) => {
          if (error.code !== 'AUTH_FAILED') throw error;
          return fetchAll();
        });
      },
      done,
      (failure) => done({ failure }),
    );

  readonly fetchUris: TaskFiles['fetchUris'] = ({ info, user: account, ...fetch }, done) =>
    this.transfer(
      async (signal) => {
        const { uris = [] } = info.command!;
        const user = await this.readers.resolveOtherUser(account);
        return this.fetcher.fetch(
          { ...fetch, uris, user, reserved: this.listPayloadNames(info) },
          signal,
        );
      },
      done,
      (failure) => done({ failure }),
    );

  measureDisk(): DiskSpace | undefined {
    return tryRead(() => measureDiskSpace(this.options.sandboxes));
  }

  reclaimDisk(): number {
    const missingBytes = (path = this.options.sandboxes) => measureDiskSpace(path).missingBytes;
    try {
      adjustReserve(this.options.data);
      this.fetcher.cache.evict(missingBytes());
      this.sources.collect(missingBytes());
      // What can be fetched again goes before anybody's output.
      const isCollectingImages = this.options.images?.collect({
        clock: this.ports.clock,
        trustedClock: getTrustedClock(this.ports),
        isSpaceShort: (engineDirectory) =>
          Boolean(missingBytes() || tryRead(() => missingBytes(engineDirectory))),
        findNeeded: (names) => this.findNeededImages(names),
      });
      if (isCollectingImages || missingBytes() === 0) return 0;
      this.freeFullDisk();
      return missingBytes();
    } catch (error) {
      this.warn(error as Error);
      return 0;
    }
  }

  /** Rejects if no leader answers. */
  private async findNeededImages(all: readonly string[]): Promise<string[]> {
    const needed: string[] = [];
    for (let start = 0; start < all.length; start += limits.listPage) {
      const names = all.slice(start, start + limits.listPage);
      const options = { deadlineMs: IMAGES_QUERY_TIMEOUT_MS };
      needed.push(...(await this.requests.call('agent.request.images', { names }, options)).needed);
    }
    return needed;
  }

  /**
   * A task has filled the disk and ended, and the coords on that disk have stopped. Its sandbox would
   * be removed only once a master has acknowledged its end, and no master leads until there is space.
   * So we delete its files now, unless they may still be needed for artifacts.
   */
  private freeFullDisk(): void {
    if (this.transfers.size > 0) return;
    const { data, sandboxes } = this.options;
    this.freeing ??= freeDisk(data, sandboxes, this.ports.log)
      .catch(this.warn)
      .finally(() => {
        this.freeing = undefined;
      });
  }

  finalize(exit: AttemptExit, done: (failure: string | undefined) => void): Transfer {
    const { artifacts, exitCode, user } = exit;
    const work = async (signal: AbortSignal) => {
      const cancelled = once(signal, 'abort');
      await this.reportEnd(exit);
      // A task that was stopped ends for that reason, whatever has happened to its output files.
      if (exit.causes?.stop === undefined) await Promise.race([this.checkOutput(exit), cancelled]);
      if (artifacts === undefined || exitCode !== 0) return;
      const paths = artifacts.paths.map((path) => this.expandPattern(exit, path));
      await this.store.store(
        { ...artifacts, paths },
        { read: this.readers.forAccount(user, 'UNAVAILABLE'), roots: this.getRoots(exit), signal },
      );
    };
    return this.transfer(work, () => done(undefined), done);
  }

  dropInputs(attemptId: string): void {
    void removeDirectories([attemptId, attemptId + PARTIAL_SUFFIX], this.inputs).then(
      (reason) => reason === undefined || this.warn(new Error(reason)),
    );
  }

  close(): void {
    for (const transfer of this.transfers) transfer.abort();
    this.sources.close();
    this.opened?.subscription.unsubscribe();
    this.requests.close();
    this.readers.close();
    this.rotation.close();
  }

  private transfer<Result>(
    work: (signal: AbortSignal) => Promise<Result>,
    done: (result: Result) => void,
    failed: (failure: string) => void,
  ): Transfer {
    const control = new AbortController();
    this.transfers.add(control);
    work(control.signal)
      .finally(() => this.transfers.delete(control))
      .then(done, (error) => failed(toFileError(error).message));
    return { cancel: () => control.abort() };
  }

  /** Returns the top-level names that the task's payload will occupy in the sandbox. */
  private listPayloadNames({ command }: TaskInfo): string[] {
    const payload =
      command?.sealed === undefined ? undefined : this.options.seal.unseal(command.sealed);
    return (payload?.files ?? []).map(({ path }) => path.split('/')[0]!);
  }

  /** Reads anonymously, without the system's digest. */
  private async readZnode(path: string, signal: AbortSignal): Promise<Uint8Array> {
    const send = async () => ({
      znode: await this.requests.call('znode.get', { path }),
    });
    const { znode } = await withRetries(send, RETRY_TIMEOUT_MS, signal).catch((error) => {
      if (error.code !== 'NO_AUTH') throw error;
      throw new MesozooError(
        'NO_AUTH',
        'only world-readable znodes can be fetched; change its ACL',
      );
    });
    return Buffer.from(znode.data ?? '');
  }

  /** A file that cannot be written is reported by `checkOutput`, or was removed by the task. */
  private async reportEnd(exit: AttemptExit): Promise<void> {
    const { output: { stderr, endReport } = {}, causes, user } = exit;
    // Only a task with `reportsEnd` gets this last line, and only after a kill or a memory limit.
    if (!stderr || !endReport || !causes) return;
    const path = resolve(this.getRoots(exit)[0]!, this.expandPattern(exit, stderr.path));
    const text = formatEndReport(endReport, causes);
    const written = this.readers.forAccount(user)('append', path, text);
    const timeout = once(AbortSignal.timeout(getEndReportTimeoutMs(causes)), 'abort');
    await Promise.race([written, timeout]).catch(() => undefined);
  }

  private async checkOutput(exit: AttemptExit): Promise<void> {
    const { output, user, exitCode } = exit;
    for (const pattern of new Set([output?.stdout?.path, output?.stderr?.path])) {
      if (pattern === undefined) continue;
      const path = resolve(this.getRoots(exit)[0]!, this.expandPattern(exit, pattern));
      try {
        await this.readers.forAccount(user, 'UNAVAILABLE')('probe', path, exitCode !== 0);
      } catch (error) {
        if (isFull(error))
          throw new MesozooError(
            'DISK_FULL',
            `the disk of ${path} is full, so output may be missing: free some space, or name another file, and run it again`,
          );
        // The prelude exits with 1 if it cannot open the file (actors/agent/launch/prelude.ts).
        // Other tasks are free to delete or change their output files.
        const { code } = toFileError(error);
        if (exitCode === 1 && code === 'NO_FILE')
          throw new MesozooError(
            code,
            `its output cannot be written to ${path}: name a file that ${user ?? this.account} may write`,
          );
      }
    }
  }

  /** Retries indefinitely while there is no leading master. */
  private async *fetchSources(taskId: string, signal: AbortSignal): AsyncGenerator<InputSource> {
    const isJoined = parseJoinedHost(this.opened!.agentId) !== undefined;
    const name = isJoined ? 'agent.request.inputs' : 'task.inputs';
    for (let from: number | undefined = 0; from !== undefined;) {
      const send = () => this.requests.call(name, { taskId, from });
      const page: CallReply<typeof name> = await withRetries(
        send,
        Number.POSITIVE_INFINITY,
        signal,
      );
      yield* page.sources;
      from = page.next;
    }
  }

  private createRequester(
    { agentId, hostname, grant }: FileAccess,
    signal: AbortSignal,
  ): FileRequester {
    const source = `agent ${agentId} on ${hostname}, which stores them,`;
    const once = this.connect(agentId, signal, source);
    return (body) =>
      requestArtifacts(() => once({ ...body, grant }) as Promise<never>, source, signal);
  }

  /** Returns a function that sends one request to the agent, without retries. */
  readonly connect = (agentId: string, signal: AbortSignal, source = 'the agent') => {
    let location: FileReplies['locate'] | undefined;
    return async (request: { readonly grant: string }): Promise<object> => {
      if (agentId === this.opened!.agentId) return this.opened!.server.handle(request, 'direct');
      location ??= (await this.requests.call(`task.at.files-${agentId}`, {
        do: 'locate',
        grant: request.grant,
      })) as FileReplies['locate'];
      const { url, fingerprint } = location;
      if (url === undefined)
        throw new MesozooError('NO_FILE', `${source} has no HTTP port; start it with --http on`);
      return post({ url, fingerprint }, request, signal).catch((error) => {
        // The agent may restart at another address, or renew its certificate.
        location = undefined;
        throw error;
      });
    };
  };

  private readonly getRoots = (location: AttemptLocation): readonly string[] => {
    const { attemptId, directory, sourceDirectory = '.' } = location;
    const work = getWorkDirectory(join(this.options.sandboxes, attemptId));
    const first = directory ?? resolve(work, sourceDirectory);
    return directory === undefined && first === work ? [work] : [first, work];
  };

  private readonly expandPattern = ({ user }: AttemptLocation, pattern: string): string =>
    finishPattern(pattern, String(user ?? this.account));

  private readonly warn = ({ message }: Error): void =>
    this.ports.log.warn('failed to serve or remove task files', { reason: message });
}

/** Builds the URL of a port bound to `host`. A wildcard address is replaced by the host name. */
export function buildAgentUrl(host: string, port: number, hostname: string): string {
  const name = host === '0.0.0.0' || host === '::' ? hostname : host;
  return `http://${name.includes(':') ? `[${name}]` : name}:${port}`;
}
