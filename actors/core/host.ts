/**
 * Runs one actor: every input passes through a mailbox, and `endTurn` is called after each batch.
 *
 * The host wraps the ports so that every callback reaches the actor through the mailbox: never
 * inside another handler, never after a stop, and with any exception turned into a crash. `defer`
 * runs a function after the inputs that are already queued (`setImmediate` in production, an event
 * of the virtual clock in simulation).
 */
import type {
  Actor,
  Clock,
  Delivery,
  Http,
  HttpReply,
  HttpRequest,
  HttpResponse,
  Ports,
  Random,
  SaveCallback,
  ServerPool,
  Storage,
  Subscription,
  Tcp,
  TcpHandlers,
  Timer,
  Transport,
} from '../ports/actor.ts';
import { wrapExecHandlers } from '../ports/exec.ts';
import type { HistoryStore } from '../ports/history-store.ts';
import { type HostUsage, wrapHostUsage } from '../ports/host-usage.ts';
import { wrapHttpClient } from '../ports/http-client.ts';
import type { PipeHandlers, Processes } from '../ports/processes.ts';
import { type ServiceProxy, wrapServiceProxy } from '../ports/service-proxy.ts';
import { type SourceStore, wrapSourceStore } from '../ports/source-store.ts';
import { type TaskFiles, wrapTaskFiles } from '../ports/task-files.ts';
import { type VolumeDirectories, wrapVolumeDirectories } from '../ports/volume-directories.ts';

export interface HostOptions {
  readonly name: string;
  readonly defer: (run: () => void) => void;
  /** Called once with the exception that stopped the actor. No input is delivered afterwards. */
  readonly crash: (error: unknown) => void;
}

export interface HostedPorts extends Ports {
  readonly storage?: Storage;
  readonly history?: HistoryStore;
  readonly sourceStore?: SourceStore;
  readonly processes?: Processes;
  readonly files?: TaskFiles;
  readonly volumes?: VolumeDirectories;
  readonly hostUsage?: HostUsage;
  readonly proxy?: ServiceProxy;
  readonly tcp?: Tcp;
  readonly http?: Http;
  /** A second connection for bulk transfers, so that heartbeats never queue behind them. */
  readonly bulk?: Transport;
}

export class Host<P extends HostedPorts> {
  readonly ports: P;
  private readonly options: HostOptions;
  private actor: Actor | undefined;
  private readonly mailbox: (() => void)[] = [];
  private running = false;
  private isTurnScheduled = false;
  private ended = false;

  constructor(ports: P, options: HostOptions) {
    this.options = options;
    this.ports = this.wrap(ports);
  }

  start(create: (ports: P) => Actor): void {
    this.input(() => {
      this.actor = create(this.ports);
      this.actor.start();
    });
  }

  /** Stops the actor gracefully. `done` is called once. */
  stop(done: () => void): void {
    this.input(() => {
      if (this.actor === undefined) {
        this.ended = true;
        done();
        return;
      }
      this.actor.stop(() => {
        this.ended = true;
        done();
      });
    });
  }

  /** Stops the actor immediately, as a crash would: no further input is delivered. */
  abandon(): void {
    this.ended = true;
    this.mailbox.length = 0;
  }

  private input(handler: () => void): void {
    if (this.ended) return;
    this.mailbox.push(handler);
    if (!this.running) this.drain();
  }

  private drain(): void {
    this.running = true;
    try {
      for (
        let next = this.mailbox.shift();
        next !== undefined && !this.ended;
        next = this.mailbox.shift()
      )
        next();
    } catch (error) {
      this.fail(error);
    } finally {
      this.running = false;
    }
    if (!this.isTurnScheduled && !this.ended) {
      this.isTurnScheduled = true;
      this.options.defer(() => this.turn());
    }
  }

  private turn(): void {
    this.isTurnScheduled = false;
    if (this.ended || this.actor === undefined) return;
    this.running = true;
    try {
      this.actor.endTurn();
    } catch (error) {
      this.fail(error);
    } finally {
      this.running = false;
    }
    // Inputs that arrived during `endTurn` were only queued.
    if (this.mailbox.length > 0) this.drain();
  }

  private fail(error: unknown): void {
    this.abandon();
    this.options.crash(error);
  }

  private wrap(ports: P): P {
    return {
      ...ports,
      clock: this.wrapClock(ports.clock),
      random: ports.random satisfies Random,
      transport: this.wrapTransport(ports.transport),
      ...(ports.bulk && { bulk: this.wrapTransport(ports.bulk) }),
      ...(ports.storage && { storage: this.wrapStorage(ports.storage) }),
      ...(ports.files && { files: wrapTaskFiles(ports.files, (call) => this.input(call)) }),
      ...(ports.hostUsage && {
        hostUsage: wrapHostUsage(ports.hostUsage, (call) => this.input(call)),
      }),
      ...(ports.history && { history: this.wrapHistory(ports.history) }),
      ...(ports.sourceStore && {
        sourceStore: wrapSourceStore(ports.sourceStore, (call) => this.input(call)),
      }),
      ...(ports.volumes && {
        volumes: wrapVolumeDirectories(ports.volumes, (call) => this.input(call)),
      }),
      ...(ports.proxy && { proxy: wrapServiceProxy(ports.proxy, (call) => this.input(call)) }),
      ...(ports.tcp && { tcp: this.wrapTcp(ports.tcp) }),
      ...(ports.http && { http: this.wrapHttp(ports.http) }),
      httpClient: ports.httpClient && wrapHttpClient(ports.httpClient, (call) => this.input(call)),
      ...(ports.processes && { processes: this.wrapProcesses(ports.processes) }),
    };
  }

  private wrapClock(clock: Clock): Clock {
    return {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      uptimeMs: () => clock.uptimeMs(),
      after: (delayMs, handler): Timer => {
        let cancelled = false;
        // A timer may have fired and be waiting in the mailbox when an earlier input cancels it.
        const timer = clock.after(delayMs, () => this.input(() => cancelled || handler()));
        return {
          cancel: () => {
            cancelled = true;
            timer.cancel();
          },
        };
      },
    };
  }

  private wrapServers(servers: ServerPool): ServerPool {
    return {
      listOthers: () => servers.listOthers(),
      probe: (server, subject, onReply) =>
        servers.probe(server, subject, () => this.input(onReply)),
      switchTo: (server) => servers.switchTo(server),
    };
  }

  private wrapTransport(transport: Transport): Transport {
    const deliver = (handler: (delivery: Delivery) => void) => {
      // Messages may be waiting in the mailbox when the actor unsubscribes, and must not be
      // delivered.
      const state = { open: true };
      const enqueue = (delivery: Delivery) => this.input(() => state.open && handler(delivery));
      return { state, through: enqueue };
    };
    const end = (state: { open: boolean }, subscription: Subscription): Subscription => ({
      unsubscribe: () => {
        state.open = false;
        subscription.unsubscribe();
      },
      // Messages that are already in the mailbox are delivered before `drained`.
      drain: (drained) => subscription.drain(() => this.input(() => state.open && drained())),
    });
    return {
      inbox: transport.inbox,
      replyPrefixes: transport.replyPrefixes,
      owner: transport.owner,
      get maxPayloadBytes() {
        return transport.maxPayloadBytes;
      },
      publish: (subject, payload, options) => transport.publish(subject, payload, options),
      isConnected: () => transport.isConnected(),
      servers: transport.servers && this.wrapServers(transport.servers),
      onConnection: (handler) =>
        transport.onConnection((connected) => this.input(() => handler(connected))),
      subscribe: (subject, handler, options) => {
        const { state, through } = deliver(handler);
        const subscription = transport.subscribe(subject, through, options);
        return end(state, subscription);
      },
      serve: (endpoint, handler) => {
        const { state, through } = deliver(handler);
        const subscription = transport.serve(endpoint, through);
        return end(state, subscription);
      },
    };
  }

  private wrapStorage(storage: Storage): Storage {
    const saved =
      (handler: SaveCallback): SaveCallback =>
      (failure) =>
        this.input(() => handler(failure));
    return {
      list: () => storage.list(),
      read: (name, offset, length) => storage.read(name, offset, length),
      append: (name, pieces, done) => storage.append(name, pieces, saved(done)),
      write: (name, at, pieces, done) => storage.write(name, at, pieces, saved(done)),
      replace: (name, content, done) => storage.replace(name, content, saved(done)),
      createAtomic: (name) => {
        const draft = storage.createAtomic(name);
        return {
          append: (pieces, ready) => draft.append(pieces, saved(ready)),
          finish: (done) => draft.finish(saved(done)),
          abandon: () => draft.abandon(),
        };
      },
      truncate: (name, bytes, rewriteFrom) => storage.truncate(name, bytes, rewriteFrom),
      remove: (name, done) => storage.remove(name, saved(done)),
      rename: (from, to, done) => storage.rename(from, to, saved(done)),
    };
  }

  private wrapHistory(history: HistoryStore): HistoryStore {
    return {
      summary: () => history.summary(),
      get: (id) => history.get(id),
      getBlock: (id) => history.getBlock(id),
      listBlocks: (afterSlot, limit) => history.listBlocks(afterSlot, limit),
      list: (query) => history.list(query),
      listDamaged: () => history.listDamaged(),
      seek: (query, count) => history.seek(query, count),
      listEnds: (after, upTo) => history.listEnds(after, upTo),
      findNextEnd: (owner, after) => history.findNextEnd(owner, after),
      searchCompacted: (hints, after, count) => history.searchCompacted(hints, after, count),
      columns: (after, limit) => history.columns(after, limit),
      after: (epoch, serial, limit) => history.after(epoch, serial, limit),
      write: (change, saved) =>
        history.write(change, (failure) => this.input(() => saved(failure))),
    };
  }

  private wrapTcp(tcp: Tcp): Tcp {
    return {
      listen: (address, accept, failed) =>
        tcp.listen(
          address,
          (connection) => {
            // The port needs handlers now, but `accept` must wait for its turn in the mailbox. The
            // connection's events queue behind it, so they find `handlers` set.
            let handlers: TcpHandlers | undefined;
            this.input(() => {
              handlers = accept(connection);
            });
            return {
              data: (bytes) => this.input(() => handlers?.data(bytes)),
              closed: () => this.input(() => handlers?.closed()),
              drained: () => this.input(() => handlers?.drained()),
            };
          },
          (reason) => this.input(() => failed(reason)),
        ),
    };
  }

  private wrapHttp(http: Http): Http {
    return {
      listen: (address, handler, failed) =>
        http.listen(
          address,
          (request, reply) =>
            this.input(() => handler(this.wrapRequest(request), this.wrapReply(reply))),
          (reason) => this.input(() => failed(reason)),
        ),
    };
  }

  private wrapRequest(request: HttpRequest): HttpRequest {
    const { upload, whenGone } = request;
    return {
      ...request,
      whenGone: (gone) => whenGone?.(() => this.input(gone)),
      upload: upload && {
        ...upload,
        read: (handlers) =>
          upload.read({
            data: (bytes) => this.input(() => handlers.data(bytes)),
            end: (isWhole) => this.input(() => handlers.end(isWhole)),
          }),
      },
    };
  }

  private wrapReply(reply: HttpReply): HttpReply {
    const stream: HttpReply['stream'] = (head, { gone, drained }) =>
      reply.stream(head, {
        gone: () => this.input(gone),
        ...(drained !== undefined && { drained: () => this.input(drained) }),
      });
    return Object.assign((answer: HttpResponse) => reply(answer), { stream });
  }

  private wrapProcesses(processes: Processes): Processes {
    return {
      lending: processes.lending,
      launch: (spec, started) =>
        processes.launch(spec, (result) => this.input(() => started(result))),
      watch: (sandbox, identity, ended) =>
        processes.watch(sandbox, identity, (end) => this.input(() => ended(end))),
      abandon: (sandbox, keepsStarted) => processes.abandon?.(sandbox, keepsStarted),
      stopNotes: processes.stopNotes,
      networks: processes.networks,
      images: processes.images,
      keptContainers: processes.keptContainers,
      find: (sandbox) => processes.find(sandbox),
      signal: (identity, signal, to) => processes.signal(identity, signal, to),
      replaceFiles: (sandbox, files) => processes.replaceFiles?.(sandbox, files),
      fetchImage:
        processes.fetchImage &&
        ((request, done) =>
          processes.fetchImage!(request, (result) => this.input(() => done(result)))),
      terminate: processes.terminate?.bind(processes),
      usage: (identity) => processes.usage(identity),
      readOutput: (sandbox, stream, offset, length) =>
        processes.readOutput(sandbox, stream, offset, length),
      mayLackOutput: (sandbox) => processes.mayLackOutput?.(sandbox) === true,
      openInput: (sandbox, handlers) => processes.openInput(sandbox, this.wrapPipe(handlers)),
      isPeerOf: (identity, connection) => processes.isPeerOf?.(identity, connection) === true,
      trackStop: (identity) => processes.trackStop?.(identity),
      endStopTracking: (identity) => processes.endStopTracking?.(identity),
      setCpuWeight: (identity, cpus) => processes.setCpuWeight?.(identity, cpus),
      protectFromOom: (sandbox, mib) => processes.protectFromOom?.(sandbox, mib),
      resize: (identity, size) => processes.resize(identity, size),
      execInTask: (spec, handlers) =>
        processes.execInTask(
          spec,
          wrapExecHandlers(handlers, (call) => this.input(call)),
        ),
      probe: (account, target, done) =>
        processes.probe(account, target, (result) => this.input(() => done(result))),
      connect: (account, target, handlers) =>
        processes.connect(account, target, this.wrapPipe(handlers)),
      probeDirectory: (request, seen) =>
        processes.probeDirectory(request, (found) => this.input(() => seen(found))),
      readSandboxEndMs: (sandbox) => processes.readSandboxEndMs?.(sandbox),
      listSandboxes: () => processes.listSandboxes(),
      measureSandboxes: (sandboxes, measured) =>
        processes.measureSandboxes(sandboxes, (bytes) => this.input(() => measured(bytes))),
      removeSandbox: (sandbox) => processes.removeSandbox(sandbox),
    };
  }

  private wrapPipe(handlers: PipeHandlers): PipeHandlers {
    return {
      data: (bytes) => this.input(() => handlers.data(bytes)),
      ended: () => this.input(() => handlers.ended()),
      drained: () => this.input(() => handlers.drained()),
      closed: () => this.input(() => handlers.closed()),
    };
  }
}
