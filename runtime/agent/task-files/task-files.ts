/** The port TaskFiles over this machine's disk, HTTP and NATS. Its directories in the agent's data: `made`, `inputs` and `cache`. */
import { readdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { LOGIN_ANSWER_MS } from '../../../actors/agent/exec/visits.ts';
import { type RequestClient, createRequestClient } from '../../../actors/client/request-client.ts';
import type { HttpAnswer, Ports, Subscription } from '../../../actors/ports/actor.ts';
import type { Ending, TaskFiles, Transfer } from '../../../actors/ports/task-files.ts';
import type { Seal } from '../../../actors/shared/auth/seal.ts';
import { machineOf } from '../../../protocol/agents/agent-ids.ts';
import { formOf } from '../../../protocol/core/codec.ts';
import { type ErrorCode, MesozooError } from '../../../protocol/core/errors.ts';
import { isInbox, type Subjects } from '../../../protocol/nats/subjects.ts';
import { finishPattern } from '../../../protocol/tasks/spec/file-patterns.ts';
import {
  type AttemptPlace,
  FILES_PATH,
  type FileAccess,
  type FileReplies,
  type InputSource,
} from '../../../protocol/tasks/spec/task-files.ts';
import type { TaskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import { ownAccount } from '../../auth/own-account.ts';
import type { ProcessConfig } from '../../process/config.ts';
import { Fetcher } from '../fetcher/fetcher.ts';
import { adjustReserve } from '../host/disk-reserve.ts';
import { diskRoom } from '../host/disk-room.ts';
import { makePassable } from '../host/passable.ts';
import { workDirectory } from '../processes/sandbox/runs.ts';
import { Rotation } from '../rotation/rotation.ts';
import { type AskFiles, mayPass, PATIENCE_MS, patiently, post } from './client.ts';
import { fileError, isFull } from './failures.ts';
import { fetchInputs, UNFINISHED } from './inputs.ts';
import { MadeStore } from './made-store.ts';
import { Readers } from './readers.ts';
import { sandboxFiles } from './sandbox-files.ts';
import { FileServer } from './server.ts';
import { Visitors } from './visitors.ts';

const MIB = 1024 * 1024;
const TIDY_MS = 600_000;
const statuses: Partial<Record<ErrorCode, number>> = {
  AUTH_FAILED: 403,
  NOT_ALLOWED: 403,
  NO_FILE: 404,
  TOO_MANY_REQUESTS: 429,
};

export interface TaskFilesOptions {
  readonly data: string;
  readonly subjects: Subjects;
  readonly seal: Seal;
  /** Of the agent's HTTP port, as others reach it; undefined where it has none. */
  readonly url: string | undefined;
  /** Their directory, from "/" on. */
  readonly sandboxes: string;
  /** Takes a directory in there away at once. */
  readonly discard: (directory: string) => void;
  readonly bounds: Pick<
    ProcessConfig<'agent'>,
    'streamMib' | 'fetchMib' | 'fetchSeconds' | 'fetchStallSeconds' | 'fetchCacheMib'
  >;
  /** With an agent that does not answer. */
  readonly patienceMs?: number;
}

export class LocalTaskFiles implements TaskFiles {
  readonly rotation: Rotation;
  readonly sandboxes: TaskFiles['sandboxes'];
  private readonly fetcher: Fetcher;
  private readonly ports: Ports;
  private readonly options: TaskFilesOptions;
  private readonly inputs: string;
  private readonly store: MadeStore;
  private readonly caller: RequestClient;
  private readonly readers = new Readers();
  private readonly account = ownAccount();
  private readonly transfers = new Set<AbortController>();
  private opened:
    | { agentId: string; server: FileServer; subscription: Subscription; tidying: NodeJS.Timeout }
    | undefined;

  constructor(ports: Ports, options: TaskFilesOptions) {
    this.ports = ports;
    this.options = options;
    this.inputs = resolve(options.data, 'inputs');
    makePassable(this.inputs);
    this.store = new MadeStore(resolve(options.data, 'made'));
    this.caller = createRequestClient(ports);
    const { sandboxes, discard, bounds } = options;
    this.sandboxes = sandboxFiles(sandboxes, this.readers, ports.log);
    this.rotation = new Rotation({ sandboxes, keepBytes: bounds.streamMib * MIB, log: ports.log });
    this.fetcher = new Fetcher({
      sandboxes,
      discard,
      cache: resolve(options.data, 'cache'),
      cacheBytes: bounds.fetchCacheMib * MIB,
      bytesMax: bounds.fetchMib * MIB,
      timeoutMs: bounds.fetchSeconds * 1000,
      stallMs: bounds.fetchStallSeconds * 1000,
      readZnode: (path, signal) => this.readZnode(path, signal),
    });
  }

  open(agentId: string, attemptIds: readonly string[]): void {
    const { store, readers, rootsOf, nameOf } = this;
    const { seal, subjects } = this.options;
    const { transport } = this.ports;
    const url = this.options.url?.replace(/\/?$/, FILES_PATH);
    const visitors = new Visitors(
      (name) =>
        this.caller.ask(subjects.agentAsks('login'), { name }, { deadlineMs: LOGIN_ANSWER_MS }),
      this.ports.log,
    );
    const server = new FileServer({
      agentId,
      seal,
      store,
      readers,
      visitors,
      url,
      rootsOf,
      nameOf,
    });
    const subscription = transport.subscribe(subjects.filesAt(agentId), ({ payload, reply }) => {
      if (reply === undefined || !isInbox(reply)) return;
      server
        .answerBytes(payload, 'nats')
        .then(({ body, error }) => transport.publish(reply, body, { error }))
        .catch(this.warn);
    });
    const tidying = setInterval(() => store.tidy(Date.now()).catch(this.warn), TIDY_MS).unref();
    this.opened = { agentId, server, subscription, tidying };
    this.rotation.recover(attemptIds);
    const kept = new Set(attemptIds.flatMap((id) => [id, id + UNFINISHED]));
    for (const name of readdirSync(this.inputs)) if (!kept.has(name)) this.dropInputs(name);
  }

  answer(request: Uint8Array, done: (answer: HttpAnswer) => void): void {
    void this.opened!.server.answerBytes(request, 'direct').then(({ body, error }) => {
      const status = error === undefined ? 200 : (statuses[error.code] ?? 400);
      done({ status, contentType: `application/${formOf(request)}`, body });
    });
  }

  readonly fetch: TaskFiles['fetch'] = ({ attemptId, user }, done) =>
    this.transfer(
      async (signal) =>
        fetchInputs(join(this.inputs, attemptId), {
          user: await this.readers.otherUser(user),
          sources: this.sourcesOf(attemptId.slice(0, attemptId.indexOf('.')), signal),
          reach: (agent) => this.reach(agent, signal),
        }),
      done,
      (failure) => done({ failure }),
    );

  readonly fetchUris: TaskFiles['fetchUris'] = ({ info, ...fetch }, done) =>
    this.transfer(
      async (signal) => {
        const { uris = [], user: account } = info.command!;
        const user = await this.readers.otherUser(account);
        return this.fetcher.fetch({ ...fetch, uris, user, reserved: this.namesIn(info) }, signal);
      },
      done,
      (failure) => done({ failure }),
    );

  makeRoom(): number {
    const missingBytes = () => diskRoom(this.options.sandboxes).missingBytes;
    try {
      adjustReserve(this.options.data);
      if (missingBytes() === 0) return 0;
      this.fetcher.cache.evict(missingBytes());
      return missingBytes();
    } catch (error) {
      this.warn(error as Error);
      return 0;
    }
  }

  conclude(ending: Ending, done: (failure: string | undefined) => void): Transfer {
    const { makes, exitCode, user } = ending;
    const work = async (signal: AbortSignal) => {
      await this.checkOutput(ending);
      if (makes === undefined || exitCode !== 0) return;
      const paths = makes.paths.map((path) => this.nameOf(ending, path));
      await this.store.keep(
        { ...makes, paths },
        { read: this.readers.as(user), roots: this.rootsOf(ending), signal },
      );
    };
    return this.transfer(work, () => done(undefined), done);
  }

  dropInputs(attemptId: string): void {
    for (const name of [attemptId, attemptId + UNFINISHED])
      rm(join(this.inputs, name), { recursive: true, force: true }).catch(this.warn);
  }

  close(): void {
    for (const transfer of this.transfers) transfer.abort();
    clearInterval(this.opened?.tidying);
    this.opened?.subscription.unsubscribe();
    this.caller.close();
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
      .then(done, (error) => failed(fileError(error).message));
    return { cancel: () => control.abort() };
  }

  /** What the launch puts at the top of the sandbox. */
  private namesIn({ command }: TaskInfo): string[] {
    const brought =
      command?.sealed === undefined ? undefined : this.options.seal.open(command.sealed);
    return (brought?.files ?? []).map(({ path }) => path.split('/')[0]!);
  }

  /** Without the agent's session and credentials: as any client could. */
  private async readZnode(path: string, signal: AbortSignal): Promise<Uint8Array> {
    const ask = async () => ({
      znode: await this.caller.ask(this.options.subjects.znode('get'), { path }),
    });
    const { znode } = await patiently<{ znode: { data?: Uint8Array } }>(
      ask,
      PATIENCE_MS,
      signal,
    ).catch((error) => {
      if (error.code !== 'NO_AUTH') throw error;
      throw new MesozooError('NO_AUTH', 'only what everybody may read is fetched; change its ACL');
    });
    return znode.data ?? new Uint8Array(0);
  }

  private async checkOutput(ending: Ending): Promise<void> {
    const { output, user, exitCode } = ending;
    for (const pattern of new Set([output?.stdout?.path, output?.stderr?.path])) {
      if (pattern === undefined) continue;
      const path = resolve(this.rootsOf(ending)[0]!, this.nameOf(ending, pattern));
      try {
        await this.readers.as(user)('probe', path, exitCode !== 0);
      } catch (error) {
        if (isFull(error))
          throw new MesozooError(
            'DISK_FULL',
            `the disk of ${path} is full, so output may be missing: free some space, or name another file, and run it again`,
          );
        // So ends one whose file could not be opened (actors/agent/launch/prelude.ts). Others may do with theirs as they like.
        const { code } = fileError(error);
        if (exitCode === 1 && code === 'NO_FILE')
          throw new MesozooError(
            code,
            `its output cannot be written to ${path}: name a file that ${user ?? this.account} may write`,
          );
      }
    }
  }

  /** Without a leader it waits, as everything does that is to start. */
  private async *sourcesOf(taskId: string, signal: AbortSignal): AsyncGenerator<InputSource> {
    const { subjects } = this.options;
    const isJoined = machineOf(this.opened!.agentId) !== undefined;
    const subject = isJoined ? subjects.agentAsks('inputs') : subjects.task('inputs');
    for (let from: number | undefined = 0; from !== undefined; ) {
      const ask = () => this.caller.ask(subject, { taskId, from });
      const page: TaskReplies['inputs'] = await patiently(ask, Number.POSITIVE_INFINITY, signal);
      yield* page.sources;
      from = page.next;
    }
  }

  private reach({ agentId, hostname, subject, grant }: FileAccess, signal: AbortSignal): AskFiles {
    const who = `agent ${agentId} on ${hostname}, which has them,`;
    let url: string | undefined;
    const once = async (request: object) => {
      if (agentId === this.opened!.agentId) return this.opened!.server.answer(request, 'direct');
      url ??= ((await this.caller.ask(subject, { do: 'locate', grant })) as FileReplies['locate'])
        .url;
      if (url === undefined)
        throw new MesozooError('NO_FILE', `${who} has no HTTP port; start it with --http on`);
      return post(url, request, signal).catch((error) => {
        // It may come back at another address.
        url = undefined;
        throw error;
      });
    };
    return (question) =>
      patiently<never>(
        () => once({ ...question, grant }),
        this.options.patienceMs ?? PATIENCE_MS,
        signal,
      ).catch((error) => {
        if (!mayPass(error)) throw error;
        throw new MesozooError(
          'NO_AGENT',
          error.code === 'CONNECTION_LOST'
            ? `${who} cannot be reached (${error.message}); start it with an --http-host or --url that other agents reach`
            : `${who} is gone; start it and retry this task, or run both tasks again`,
        );
      });
  }

  private readonly rootsOf = ({ attemptId, directory }: AttemptPlace): readonly string[] => [
    ...(directory === undefined ? [] : [directory]),
    workDirectory(join(this.options.sandboxes, attemptId)),
  ];

  private readonly nameOf = ({ user }: AttemptPlace, pattern: string): string =>
    finishPattern(pattern, user ?? this.account);

  private readonly warn = ({ message }: Error): void =>
    this.ports.log.warn('files of tasks could not be served or removed', { message });
}

/** Of a port that is bound to `host`: one on all addresses is found by the machine's name. */
export function urlOf(host: string, port: number, hostname: string): string {
  const name = host === '0.0.0.0' || host === '::' ? hostname : host;
  return `http://${name.includes(':') ? `[${name}]` : name}:${port}`;
}
