/**
 * A client of ZooKeeper's protocol. It uses the same znodes and the same history as the NATS
 * clients, so that the checkers also verify consistency between the two APIs.
 */

import { createBody, readBody, setBody } from '#actors/coord/api/zookeeper/testing/frames.ts';
import { JuteReader, type JuteWriter } from '#actors/coord/api/zookeeper/wire/jute.ts';
import { opcodes } from '#actors/coord/api/zookeeper/wire/opcodes.ts';
import { ByteView } from '#actors/coord/codec/byte-view.ts';
import type { Actor, Ports, TcpConnection } from '#actors/ports/actor.ts';
import type { ReplyOrderChecker } from '../../checkers/znodes/reply-order.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { DialHandlers } from '../../network/tcp.ts';
import type { ClientOperation, History, HistoryEntry } from '../../records/znode-history.ts';
import { workloadPaths } from '../../records/znode-paths.ts';
import { type Reply, ZookeeperConnection } from './zookeeper-connection.ts';

export interface ZookeeperClientOptions {
  readonly name: string;
  readonly run: number;
  readonly servers: readonly string[];
  readonly dial: (server: string, handlers: DialHandlers) => TcpConnection;
  readonly history: History;
  readonly replies: ReplyOrderChecker;
  readonly sessionTimeoutMs: number;
  /** Called whenever the client gets a reason to trust its session for `forMs` from now. */
  readonly trust: (session: string, forMs: number) => void;
  readonly random: SeededRandom;
  readonly registers: number;
  readonly thinkMs: readonly [number, number];
  readonly outstandingMax: number;
}

const WEIGHTS = {
  own: 5,
  register: 4,
  compareAndSet: 3,
  sequential: 2,
  read: 3,
  readAfterSync: 3,
  watch: 4,
} as const;
type Kind = keyof typeof WEIGHTS;

const SEQUENTIAL = 2;
const NOTHING_CHANGED: ReadonlySet<number> = new Set([-101, -103, -110]);
/** Byte offset of the data version in a Stat. */
const STAT_VERSION_AT = 32;

type EntryOptions = Partial<Pick<HistoryEntry, 'linearizable' | 'watch' | 'versionExpected'>>;

export class ZookeeperClient implements Actor {
  private readonly ports: Ports;
  private readonly options: ZookeeperClientOptions;
  private readonly connection: ZookeeperConnection;
  /** Watched paths; the watches are set again after each reconnect. */
  private readonly armed = new Set<string>();
  private sessions = 1;
  private counter = 0;
  private ownWrites = 0;
  private ownReady = false;
  /**
   * A write to the private znode failed or has an unknown outcome, so its versions are no longer
   * predictable.
   */
  private ownDirty = false;
  private issuing = true;
  outstanding = 0;
  probed = false;

  constructor(ports: Ports, options: ZookeeperClientOptions) {
    this.ports = ports;
    this.options = options;
    this.connection = new ZookeeperConnection(ports, {
      ...options,
      sessionName: () => this.sessionName,
      connected: (isNew) => {
        if (isNew) this.setUp();
        else if (this.armed.size > 0) this.connection.setWatches([...this.armed]);
        this.watchQueue();
      },
      expired: () => this.expired(),
      event: (path) => this.recordEvent(path),
    });
  }

  start(): void {
    this.connection.start();
    this.next();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    done();
  }

  stopIssuing(): void {
    this.issuing = false;
  }

  /** Issues a final write, which must succeed after all faults are healed. */
  probe(): void {
    if (this.probed || !this.connection.isOpen) return;
    this.write(workloadPaths.register(0), -1, (entry) => {
      this.probed = entry.outcome === 'ok';
    });
  }

  get state(): string {
    return this.connection.isOpen ? 'connected' : 'disconnected';
  }

  private get sessionName(): string {
    return `${this.options.name}.${this.options.run}.${this.sessions}`;
  }

  private expired(): void {
    this.sessions++;
    this.armed.clear();
    this.ownWrites = 0;
    this.ownDirty = false;
    this.ownReady = false;
  }

  private setUp(): void {
    const create = (path: string, data: string, then: (reply: Reply) => void = () => undefined) =>
      this.connection.sendRequest(opcodes.create, createBody(path, data), then);
    create(workloadPaths.root, '');
    create(workloadPaths.queue, '');
    for (let index = 0; index < this.options.registers; index++)
      create(workloadPaths.register(index), '');
    const session = this.sessions;
    create(workloadPaths.own(this.sessionName), '0', (reply) => {
      if (reply.kind === 'reply' && reply.error === 0 && session === this.sessions)
        this.ownReady = true;
    });
  }

  /** A persistent watch sends events also to a client that the coord no longer hears. */
  private watchQueue(): void {
    const body = (out: JuteWriter) => {
      out.string(workloadPaths.queue);
      out.int(0);
    };
    this.connection.sendRequest(opcodes.addWatch, body, () => undefined);
  }

  private next(): void {
    const { thinkMs, random, outstandingMax } = this.options;
    this.ports.clock.after(random.between(...thinkMs), () => {
      const mayIssue = this.connection.isOpen && this.outstanding < outstandingMax;
      if (this.issuing && mayIssue) this.issue();
      this.next();
    });
  }

  private issue(): void {
    const { random, registers, history } = this.options;
    const register = workloadPaths.register(random.below(registers));
    const actions: Readonly<Record<Kind, () => void>> = {
      own: () => this.writeOwn(),
      register: () => this.write(register, -1),
      compareAndSet: () => this.write(register, history.getVersion(register)),
      sequential: () => this.createSequential(),
      read: () => this.read(register),
      readAfterSync: () => this.readAfterSync(register),
      watch: () => this.read(register, { watch: true }),
    };
    actions[random.weighted<Kind>(WEIGHTS) ?? 'own']();
  }

  private writeOwn(): void {
    if (!this.ownReady) return;
    const path = workloadPaths.own(this.sessionName);
    const session = this.sessions;
    const expected = ++this.ownWrites;
    this.issueRecorded(
      ...(['set', path, String(expected)] as const),
      ...([opcodes.setData, setBody(path, String(expected))] as const),
      { ...(!this.ownDirty && { versionExpected: expected }) },
      ({ outcome }) => {
        if (outcome !== 'ok' && session === this.sessions) this.ownDirty = true;
      },
    );
  }

  private write(path: string, version: number, then?: (entry: HistoryEntry) => void): void {
    const data = this.unique();
    this.issueRecorded('set', path, data, opcodes.setData, setBody(path, data, version), {}, then);
  }

  private createSequential(): void {
    const data = this.unique();
    const path = workloadPaths.queue;
    this.issueRecorded(
      'create',
      path,
      data,
      opcodes.create,
      createBody(`${path}/n-`, data, SEQUENTIAL),
    );
  }

  private read(path: string, more: EntryOptions = {}): void {
    const body = readBody(path, more.watch);
    this.issueRecorded('get', path, undefined, opcodes.getData, body, more, ({ outcome }) => {
      if (outcome === 'ok' && more.watch === true) this.armed.add(path);
    });
  }

  /** Pipelines a sync and a read, which makes the read linearizable. */
  private readAfterSync(path: string): void {
    this.connection.sendRequest(
      opcodes.sync,
      (out) => out.string(path),
      () => undefined,
    );
    this.read(path, { linearizable: true });
  }

  private unique(): string {
    return `${this.sessionName}.${this.counter++}`;
  }

  private recordEvent(path: string): void {
    const { history, name } = this.options;
    this.armed.delete(path);
    history.events.push({
      client: name,
      session: this.sessionName,
      type: 'dataChanged',
      path,
      zxid: -1,
      at: history.nextPosition(name),
    });
  }

  private issueRecorded(
    operation: ClientOperation,
    path: string,
    written: string | undefined,
    type: number,
    body: (out: JuteWriter) => void,
    more: EntryOptions = {},
    then: (entry: HistoryEntry) => void = () => undefined,
  ): void {
    const { history, name: client } = this.options;
    const session = this.sessionName;
    const entry: HistoryEntry = {
      client,
      session,
      operation,
      path,
      linearizable: false,
      watch: false,
      ...(written !== undefined && { written }),
      ...more,
      invokedMs: this.ports.clock.monotonicMs(),
      versionBefore: history.getVersion(path),
      sessionVersionBefore: history.getSessionVersion(session, path),
      outcome: 'pending',
    };
    history.entries.push(entry);
    this.outstanding++;
    this.connection.sendRequest(type, body, (reply) => {
      this.outstanding--;
      entry.repliedAt = history.nextPosition(client);
      this.recordReply(entry, reply);
      then(entry);
    });
  }

  private recordReply(entry: HistoryEntry, reply: Reply): void {
    if (reply.kind === 'lost' || reply.error !== 0) {
      const isDefinite = reply.kind === 'reply' && NOTHING_CHANGED.has(reply.error);
      entry.outcome = isDefinite ? 'failed' : 'unknown';
      entry.error = reply.kind === 'lost' ? 'CONNECTION_LOSS' : String(reply.error);
      return;
    }
    entry.outcome = 'ok';
    entry.zxid = reply.zxid;
    const reader = new JuteReader(new ByteView(reply.body));
    if (entry.operation === 'create') {
      entry.createdPath = reader.string();
      return;
    }
    if (entry.operation === 'get')
      entry.read = new TextDecoder().decode(reader.buffer() ?? undefined);
    const statAt = reply.body.length - reader.remaining;
    entry.version = reply.body.readInt32BE(statAt + STAT_VERSION_AT);
    this.options.history.recordVersion(entry.session, entry.path, entry.version);
  }
}
