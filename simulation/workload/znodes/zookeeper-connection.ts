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
import type { Ports, TcpConnection } from '#actors/ports/actor.ts';
import type { ReplyOrderChecker } from '../../checkers/znodes/reply-order.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { DialHandlers } from '../../network/tcp.ts';

/** `lost`: the connection ended before the reply arrived. */
export type Reply =
  | { readonly kind: 'reply'; readonly zxid: number; readonly error: number; readonly body: Buffer }
  | { readonly kind: 'lost' };

export interface ZookeeperConnectionOptions {
  readonly servers: readonly string[];
  readonly dial: (server: string, handlers: DialHandlers) => TcpConnection;
  readonly sessionTimeoutMs: number;
  /** Called whenever the client gets a reason to trust its session for `forMs` from now. */
  readonly trust: (session: string, forMs: number) => void;
  readonly random: SeededRandom;
  readonly replies: ReplyOrderChecker;
  /** Returns the name of the current session, for the checkers. */
  readonly sessionName: () => string;
  /** `isNew` is true if the handshake created a new session. */
  readonly connected: (isNew: boolean) => void;
  readonly expired: () => void;
  readonly event: (path: string) => void;
}

const RECONNECT_MS = [50, 300] as const;
/**
 * Like ZooKeeper's client: ping after a third of the session timeout, and disconnect after two
 * thirds without data.
 */
const PING_SHARE = 1 / 3;
const SILENCE_SHARE = 2 / 3;
const TICK_SHARE = 1 / 20;
const NO_PASSWORD = Buffer.alloc(16);
const HEADER_BYTES = 16;
const SESSION_EXPIRED = -112;

interface PendingRequest {
  readonly xid: number;
  readonly then: (reply: Reply) => void;
}

export class ZookeeperConnection {
  private readonly ports: Ports;
  private readonly options: ZookeeperConnectionOptions;
  private connection: TcpConnection | undefined;
  private pieces: Buffer = Buffer.alloc(0);
  private waiting: PendingRequest[] = [];
  private session = '';
  private password: Uint8Array = NO_PASSWORD;
  private xid = 0;
  private lastReceivedMs = 0;
  private sentMs = 0;
  /** The highest zxid of any reply. */
  lastZxid = 0;
  isOpen = false;

  constructor(ports: Ports, options: ZookeeperConnectionOptions) {
    this.ports = ports;
    this.options = options;
  }

  start(): void {
    this.connect();
    this.tick();
  }

  sendRequest(type: number, body: (out: JuteWriter) => void, then: (reply: Reply) => void): void {
    this.send(++this.xid, type, body, then);
  }

  setWatches(paths: readonly string[]): void {
    this.send(
      specialXids.setWatches,
      opcodes.setWatches,
      (out) => {
        out.long(this.lastZxid);
        for (const list of [paths, [], []]) out.strings(list);
      },
      () => undefined,
    );
  }

  private send(
    xid: number,
    type: number,
    body: (out: JuteWriter) => void,
    then: (reply: Reply) => void,
  ): void {
    if (!this.isOpen) {
      then({ kind: 'lost' });
      return;
    }
    this.waiting.push({ xid, then });
    this.sentMs = this.ports.clock.monotonicMs();
    this.connection?.write(request(xid, type, body));
  }

  private connect(): void {
    const { options, ports } = this;
    this.pieces = Buffer.alloc(0);
    this.lastReceivedMs = ports.clock.monotonicMs();
    let granted: { session: string; timeoutMs: number } | undefined;
    const handlers: DialHandlers = {
      // Any bytes count, even just before a close, because the close can be lost.
      peerWrote: (bytes) => {
        granted ??= parseConnectResponse(Buffer.from(bytes.subarray(4)));
        if (granted.timeoutMs > 0)
          options.trust(granted.session, granted.timeoutMs * SILENCE_SHARE);
      },
      data: (bytes) => this.connection === connection && this.receive(bytes),
      drained: () => undefined,
      closed: () => this.connection === connection && this.lost(),
    };
    const connection: TcpConnection = options.dial(options.random.pick(options.servers), handlers);
    this.connection = connection;
    connection.write(
      connectRequest(this.session, this.password, this.lastZxid, false, options.sessionTimeoutMs),
    );
  }

  private tick(): void {
    const { clock } = this.ports;
    const { sessionTimeoutMs } = this.options;
    clock.after(sessionTimeoutMs * TICK_SHARE, () => {
      const nowMs = clock.monotonicMs();
      if (
        this.connection !== undefined &&
        nowMs - this.lastReceivedMs > sessionTimeoutMs * SILENCE_SHARE
      )
        this.drop();
      else if (this.isOpen && nowMs - this.sentMs > sessionTimeoutMs * (PING_SHARE - TICK_SHARE))
        this.send(
          specialXids.ping,
          opcodes.ping,
          () => undefined,
          () => undefined,
        );
      this.tick();
    });
  }

  private drop(): void {
    const { connection } = this;
    // Detach first, or the close callback of `destroy` would reconnect a second time.
    this.lost();
    connection?.destroy();
  }

  private lost(): void {
    this.connection = undefined;
    this.isOpen = false;
    const { waiting } = this;
    this.waiting = [];
    for (const { then } of waiting) then({ kind: 'lost' });
    const { random } = this.options;
    this.ports.clock.after(random.between(...RECONNECT_MS), () => this.connect());
  }

  private receive(bytes: Uint8Array): void {
    this.lastReceivedMs = this.ports.clock.monotonicMs();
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
      this.session = '';
      this.password = NO_PASSWORD;
      this.options.expired();
      this.drop();
      return;
    }
    const isNew = this.session === '';
    this.session = session;
    this.password = Buffer.from(password);
    this.isOpen = true;
    this.options.connected(isNew);
  }

  private read(frame: Buffer): void {
    const { xid, zxid, error } = header(frame);
    const body = frame.subarray(HEADER_BYTES);
    if (xid === specialXids.notification) {
      // The path follows the event type and the state.
      const length = body.readInt32BE(8);
      this.options.event(body.toString('utf8', 12, 12 + length));
      return;
    }
    const oldest = this.waiting[0];
    this.options.replies.reply(this.options.sessionName(), oldest?.xid, xid, zxid);
    // Like ZooKeeper's client, disconnect on an unexpected xid: the body cannot be decoded as the
    // reply to another request.
    if (oldest?.xid !== xid) {
      this.drop();
      return;
    }
    this.waiting.shift();
    if (zxid > this.lastZxid) this.lastZxid = zxid;
    oldest.then({ kind: 'reply', zxid, error, body });
    if (error === SESSION_EXPIRED) this.drop();
  }
}
