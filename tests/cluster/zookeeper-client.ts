/**
 * A minimal ZooKeeper client. It holds one session and moves it to another server, by id and
 * password, when the connection is lost. The caller retries unanswered requests.
 */
import { setTimeout as pause } from 'node:timers/promises';
import {
  type Address,
  type ConnectRequest,
  type Incoming,
  WireConnection,
} from '../zookeeper/wire/connection.ts';
import type { Request } from '../zookeeper/wire/requests.ts';

/** Longer than any reply takes on a busy host. */
const REPLY_TIMEOUT_MS = 15_000;
const RECONNECT_DELAY_MS = 10;

export class SessionLostError extends Error {}
/** The connection closed before the reply, so the request's outcome is unknown. */
export class ConnectionEndedError extends Error {}

export interface Reply<Body> {
  readonly error: number;
  readonly body: Body;
}

export class ZooKeeperClient {
  /** How many times a server has accepted the session. */
  connectCount = 0;
  private readonly addresses: readonly Address[];
  private readonly timeoutMs: number;
  private nextAddressIndex: number;
  private connection: WireConnection | undefined;
  private session: Pick<ConnectRequest, 'sessionId' | 'password'> = {};
  private lastZxid = 0n;

  /** `first` is the index of the address to try first. */
  constructor(addresses: readonly Address[], first: number, timeoutMs: number) {
    this.addresses = addresses;
    this.nextAddressIndex = first;
    this.timeoutMs = timeoutMs;
  }

  /** Rejects with ConnectionEndedError, SessionLostError, SilenceError. */
  async request<Body>(request: Request<Body>): Promise<Reply<Body>> {
    this.connection ??= await this.connect();
    this.connection.send(request);
    for (;;) {
      const incoming = await this.connection.next(REPLY_TIMEOUT_MS);
      if (incoming.kind === 'event') continue;
      if (incoming.kind !== 'reply') throw this.disconnectWithError(incoming);
      if (incoming.zxid > this.lastZxid) this.lastZxid = incoming.zxid;
      return { error: incoming.error, body: incoming.body as Body };
    }
  }

  disconnect(): void {
    this.connection?.drop();
    this.connection = undefined;
  }

  /** Tries the servers in turn until one accepts the session, for at most the session timeout. */
  private async connect(): Promise<WireConnection> {
    const deadlineMs = performance.now() + this.timeoutMs;
    while (performance.now() < deadlineMs) {
      const address = this.addresses[this.nextAddressIndex++ % this.addresses.length] as Address;
      const connection = await WireConnection.open(address).catch(() => undefined);
      if (connection !== undefined && (await this.handshake(connection))) return connection;
      await pause(RECONNECT_DELAY_MS);
    }
    throw new SessionLostError(`no server accepted the session within ${this.timeoutMs} ms`);
  }

  private async handshake(connection: WireConnection): Promise<boolean> {
    const { timeoutMs, lastZxid } = this;
    connection.sendConnectRequest({
      timeoutMs,
      lastZxidSeen: lastZxid,
      readOnly: false,
      ...this.session,
    });
    const incoming = await connection.next(REPLY_TIMEOUT_MS);
    // A server that is behind this client's zxid, or has no leader, closes the connection without a
    // reply.
    if (incoming.kind === 'closed') return false;
    if (incoming.kind !== 'welcome') throw this.disconnectWithError(incoming);
    const { sessionId, password } = incoming.welcome;
    if (sessionId === 0n) throw new SessionLostError('the session has expired');
    this.session = { sessionId, password };
    this.connectCount += 1;
    return true;
  }

  private disconnectWithError(incoming: Incoming): Error {
    this.disconnect();
    if (incoming.kind === 'closed') return new ConnectionEndedError('the connection has ended');
    return new TypeError(`no reply: ${incoming.kind}`);
  }
}
