/**
 * A session over ZooKeeper's protocol. Like ZooKeeper's client, it sends its credentials and its
 * watches again on each connection.
 */
import type { JuteWriter } from '#actors/coord/api/zookeeper/wire/jute.ts';
import { opcodes } from '#actors/coord/api/zookeeper/wire/opcodes.ts';
import { WatchSet } from '../../records/watch-set.ts';
import type { Reply, Request, SessionHistory, WatchEvent } from '../../records/znode-history.ts';
import { type ApiSession, type SessionOptions, toIdentities } from './api-session.ts';
import { ZookeeperConnection } from './zookeeper-connection.ts';
import { getOpcode, readEvent, readReply, writeBody } from './zookeeper-wire.ts';

const CONNECTION_LOST: Reply = { error: 'CONNECTION_LOST', isIndefinite: true };

export class ZookeeperSession implements ApiSession {
  readonly connection: ZookeeperConnection;
  history: SessionHistory;
  watcher: ApiSession['watcher'];
  private readonly options: SessionOptions;
  private watches = new WatchSet();

  constructor(options: SessionOptions) {
    this.options = options;
    this.history = this.addHistory();
    this.connection = new ZookeeperConnection(options, {
      connected: (session) => this.resume(session),
      disconnected: () => this.observe('disconnected'),
      expired: () => this.history.recordEnd(),
      event: (frame) => this.observe(readEvent(frame)),
      pingDue: () => this.send({ kind: 'ping' }),
    });
  }

  get isReady(): boolean {
    return this.connection.isReady;
  }

  start(): void {
    this.connection.start();
  }

  send(request: Request, done?: (reply: Reply) => void): void {
    if ('linearizable' in request && request.linearizable)
      this.send({ kind: 'sync', path: request.path });
    const record = this.history.invoke(request, this.options.world.nowMs);
    const opcode = getOpcode(request);
    const body = (out: JuteWriter) => writeBody(out, request);
    this.connection.send(opcode, body, (frame) => {
      const reply = frame === undefined ? CONNECTION_LOST : readReply(opcode, frame);
      record(reply);
      this.watches.update(request, reply);
      done?.(reply);
    });
  }

  disconnect(): void {
    if (this.connection.isOpen) this.connection.drop();
  }

  close(): void {
    this.send({ kind: 'close' }, ({ error }) => {
      if (error === undefined) this.history.recordEnd();
    });
  }

  private observe(observation: WatchEvent | 'disconnected'): void {
    this.history.observations.push(observation);
    if (observation !== 'disconnected') this.watches.fire(observation);
    this.watcher?.(observation);
  }

  private resume(session: string): void {
    const { world, name, digest } = this.options;
    world.events.emit(name, 'client connected');
    if (digest !== undefined) this.authenticate(digest);
    if (session === this.history.id)
      this.send({
        kind: 'setWatches',
        seenZxid: this.connection.lastZxid,
        paths: this.watches.list(),
      });
    else {
      this.history = this.addHistory();
      this.history.id = session;
      this.watches = new WatchSet();
    }
    this.watcher?.('connected');
  }

  private authenticate(digest: string): void {
    const body = (out: JuteWriter) => {
      out.int(0);
      out.string('digest');
      out.string(digest);
    };
    this.connection.send(opcodes.auth, body, () => undefined);
  }

  private addHistory(): SessionHistory {
    const { history, name, digest } = this.options;
    return history.addSession(name, 'zookeeper', toIdentities(digest));
  }
}
