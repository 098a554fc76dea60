/**
 * The client side of ZooKeeper's protocol over simulated TCP. It matches replies to requests, and
 * reconnects to a random member with the same session whenever the connection ends.
 */

import {
  connectRequest,
  header,
  parseConnectResponse,
  request,
} from '#actors/coord/api/zookeeper/testing/frames.ts';
import type { JuteWriter } from '#actors/coord/api/zookeeper/wire/jute.ts';
import { opcodes, specialXids } from '#actors/coord/api/zookeeper/wire/opcodes.ts';
import type { TcpConnection } from '#actors/ports/actor.ts';
import type { SessionOptions } from './api-session.ts';

export interface ConnectionListener {
  connected(session: string): void;
  disconnected(): void;
  expired(): void;
  event(frame: Buffer): void;
  pingDue(): void;
}

const RECONNECT_MS = [1, 200] as const;
/**
 * Like ZooKeeper's client: ping within a third of the session timeout, and disconnect after two
 * thirds without data.
 */
const PING_SHARE = 1 / 3;
const SILENCE_SHARE = 2 / 3;
const TICK_SHARE = 1 / 20;
const NO_PASSWORD = Buffer.alloc(16);
const FIXED_XIDS: Readonly<Record<number, number>> = {
  [opcodes.ping]: specialXids.ping,
  [opcodes.auth]: specialXids.auth,
  [opcodes.setWatches2]: specialXids.setWatches,
};

/** Gets no frame if the connection ends first. */
type ReplyHandler = (frame: Buffer | undefined) => void;

export class ZookeeperConnection {
  /** The highest zxid of any reply. */
  lastZxid = 0;
  isOpen = false;
  /** The coord of the latest connection. */
  server = '';
  /** Until this time of the world, the coord's last bytes promise that the session lives. */
  trustedUntilMs = 0;
  private readonly options: SessionOptions;
  private readonly listener: ConnectionListener;
  private connection: TcpConnection | undefined;
  private pieces: Buffer = Buffer.alloc(0);
  private readonly waiting: { readonly xid: number; readonly done: ReplyHandler }[] = [];
  private session = '';
  private password: Uint8Array = NO_PASSWORD;
  private isClosing = false;
  private xid = 0;
  private receivedMs = 0;
  private sentMs = 0;

  constructor(options: SessionOptions, listener: ConnectionListener) {
    this.options = options;
    this.listener = listener;
  }

  get isReady(): boolean {
    return this.isOpen && !this.isClosing;
  }

  start(): void {
    this.connect();
    this.tick();
  }

  send(opcode: number, body: (out: JuteWriter) => void, done: ReplyHandler): void {
    if (!this.isReady) {
      done(undefined);
      return;
    }
    const xid = FIXED_XIDS[opcode] ?? ++this.xid;
    this.waiting.push({ xid, done });
    this.isClosing = opcode === opcodes.closeSession;
    this.sentMs = this.options.ports.clock.monotonicMs();
    this.connection?.write(request(xid, opcode, body));
  }

  private connect(): void {
    const { world, name, lifetime, random, servers, ports, leases, timeoutMs } = this.options;
    this.pieces = Buffer.alloc(0);
    this.receivedMs = ports.clock.monotonicMs();
    this.server = random.pick(servers);
    let granted: { session: string; timeoutMs: number } | undefined;
    const connection: TcpConnection = world.tcp.dial(name, lifetime, this.server, {
      // Any bytes count, even just before a close, because the close can be lost.
      peerWrote: (bytes) => {
        granted ??= parseConnectResponse(Buffer.from(bytes.subarray(4)));
        if (granted.timeoutMs === 0 || this.isClosing) return;
        const forMs = granted.timeoutMs * SILENCE_SHARE;
        this.trustedUntilMs = world.nowMs + forMs;
        leases.trust(name, granted.session, forMs);
      },
      data: (bytes) => this.connection === connection && this.receive(bytes),
      drained: () => undefined,
      closed: () => this.connection === connection && this.lost(),
    });
    this.connection = connection;
    connection.write(connectRequest(this.session, this.password, this.lastZxid, false, timeoutMs));
  }

  private tick(): void {
    const { ports, timeoutMs } = this.options;
    ports.clock.after(timeoutMs * TICK_SHARE, () => {
      const nowMs = ports.clock.monotonicMs();
      if (this.connection !== undefined && nowMs - this.receivedMs > timeoutMs * SILENCE_SHARE)
        this.drop();
      else if (this.isReady && nowMs - this.sentMs > timeoutMs * (PING_SHARE - TICK_SHARE))
        this.listener.pingDue();
      this.tick();
    });
  }

  drop(): void {
    const { connection } = this;
    // Detach first, or the close callback of `destroy` would reconnect a second time.
    this.lost();
    connection?.destroy();
  }

  private lost(): void {
    const { random, ports } = this.options;
    this.connection = undefined;
    this.isOpen = false;
    if (this.isClosing) this.forgetSession();
    this.listener.disconnected();
    for (const { done } of this.waiting.splice(0)) done(undefined);
    ports.clock.after(random.between(...RECONNECT_MS), () => this.connect());
  }

  private forgetSession(): void {
    this.session = '';
    this.password = NO_PASSWORD;
    this.isClosing = false;
  }

  private receive(bytes: Uint8Array): void {
    this.receivedMs = this.options.ports.clock.monotonicMs();
    this.pieces = Buffer.concat([this.pieces, bytes]);
    while (this.pieces.length >= 4 && this.connection !== undefined) {
      const end = 4 + this.pieces.readInt32BE();
      if (this.pieces.length < end) return;
      const frame = this.pieces.subarray(4, end);
      this.pieces = this.pieces.subarray(end);
      if (this.isOpen) this.read(frame);
      else this.onConnectResponse(frame);
    }
  }

  private onConnectResponse(frame: Buffer): void {
    const { timeoutMs, session, password } = parseConnectResponse(frame);
    if (timeoutMs === 0) {
      if (this.session !== '') this.listener.expired();
      this.forgetSession();
      this.drop();
      return;
    }
    this.session = session;
    this.password = Buffer.from(password);
    this.isOpen = true;
    this.listener.connected(session);
  }

  private read(frame: Buffer): void {
    const { world, name } = this.options;
    const { xid, zxid } = header(frame);
    if (xid === specialXids.notification) {
      this.listener.event(frame);
      return;
    }
    const oldest = this.waiting.shift();
    if (oldest?.xid !== xid) {
      world.violations.report(
        'reply-order',
        `${name} received a reply with xid ${xid}, but its oldest outstanding request is ${oldest?.xid ?? 'none'}`,
      );
      return;
    }
    this.lastZxid = Math.max(this.lastZxid, zxid);
    oldest.done(frame);
  }
}
