/**
 * A ZooKeeper session over raw frames. When its connection is lost or silent, it reconnects to
 * another member with its id and password. The outcome of outstanding requests is then unknown.
 */
import type { SeededRandom } from '#simulation/core/random.ts';
import { pause } from '../../cluster/harness.ts';
import {
  type Address,
  type ConnectResponse,
  type Incoming,
  ReceiveTimeoutError,
  WireConnection,
} from '../../zookeeper/wire/connection.ts';
import type { Request } from '../../zookeeper/wire/requests.ts';
import type { RunRecord } from '../checker/run-record.ts';
import { SessionChecker } from './session-checker.ts';

/** The minimum session timeout that the members grant. */
export const SESSION_TIMEOUT_MS = 4_000;
const SILENCE_MS = 1_500;
const RETRY_MS = 50;
const CHANGED = 3;
const EXPIRED_ERRORS: ReadonlySet<number> = new Set([-112, -118]);

export type Reply = Extract<Incoming, { kind: 'reply' }>;

export class ConnectionLost extends Error {}

export class TcpSession {
  checker: SessionChecker;
  private readonly name: string;
  private readonly addresses: readonly Address[];
  private readonly random: SeededRandom;
  private readonly record: RunRecord;
  private connection: WireConnection | undefined;
  private welcome: ConnectResponse | undefined;

  constructor(
    name: string,
    addresses: readonly Address[],
    random: SeededRandom,
    record: RunRecord,
  ) {
    this.name = name;
    this.addresses = addresses;
    this.random = random;
    this.record = record;
    this.checker = new SessionChecker(name, record);
  }

  /** Undefined before the first `connect` and after `abandon`. */
  get id(): bigint | undefined {
    return this.welcome?.sessionId;
  }

  get timeoutMs(): number {
    return this.welcome?.timeoutMs ?? SESSION_TIMEOUT_MS;
  }

  /** Makes one attempt to connect to a random member; returns false if the caller must retry. */
  async connect(): Promise<boolean> {
    if (this.connection !== undefined) return true;
    try {
      const connection = await WireConnection.open(this.random.pick(this.addresses));
      this.connection = connection;
      connection.sendConnectRequest({
        timeoutMs: SESSION_TIMEOUT_MS,
        lastZxidSeen: BigInt(this.checker.zxid),
        ...(this.welcome !== undefined && {
          sessionId: this.welcome.sessionId,
          password: this.welcome.password,
        }),
        readOnly: false,
      });
      const first = await connection.next(SILENCE_MS);
      if (first.kind === 'welcome') {
        this.onConnectResponse(first.welcome);
        return this.connection !== undefined;
      }
      if (first.kind !== 'closed')
        this.record.violation(`${this.name}: the ConnectRequest was answered with ${first.kind}`);
    } catch (error) {
      if (!isLoss(error)) throw error;
    }
    this.drop();
    await pause(RETRY_MS);
    return false;
  }

  /**
   * Pipelines the requests and calls `onReply` for each reply, in request order. Rejects with
   * ConnectionLost if any reply is missing.
   */
  async send(
    requests: readonly Request[],
    onReply: (reply: Reply, position: number) => void,
  ): Promise<void> {
    const { connection } = this;
    if (connection === undefined) throw new ConnectionLost();
    try {
      connection.send(...requests);
      for (const [position, request] of requests.entries())
        onReply(await this.replyTo(connection, request), position);
    } catch (error) {
      this.drop();
      throw isLoss(error) ? new ConnectionLost(undefined, { cause: error }) : error;
    }
  }

  /** Closes the connection; the session can continue at another member. */
  drop(): void {
    this.connection?.drop();
    this.connection = undefined;
    this.checker.watchesLost();
  }

  /** Discards the session without closing it. */
  abandon(): void {
    this.drop();
    this.welcome = undefined;
    this.checker = new SessionChecker(this.name, this.record);
  }

  private onConnectResponse(welcome: ConnectResponse): void {
    if (welcome.sessionId === 0n) {
      this.record.count('TCP sessions expired');
      this.abandon();
      return;
    }
    this.record.count(this.welcome === undefined ? 'TCP sessions' : 'TCP sessions moved');
    this.welcome = welcome;
  }

  private async replyTo(connection: WireConnection, request: Request): Promise<Reply> {
    const minZxid = this.checker.zxid;
    for (;;) {
      const incoming = await connection.next(SILENCE_MS);
      switch (incoming.kind) {
        case 'event':
          if (incoming.type === CHANGED && incoming.path !== null)
            this.checker.event(incoming.path);
          continue;
        case 'reply':
          if (EXPIRED_ERRORS.has(incoming.error)) throw new ConnectionLost();
          if (incoming.request !== request || incoming.xid !== incoming.expectedXid)
            this.record.violation(
              `${this.name}: expected the reply to ${request.name}, but received that to ${incoming.request?.name} with xid ${incoming.xid}`,
            );
          this.checker.reply(request.name, Number(incoming.zxid), minZxid);
          return incoming;
        case 'closed':
          throw new ConnectionLost();
        default:
          throw new Error(`${this.name}: ${request.name} got ${incoming.kind}`);
      }
    }
  }
}

function isLoss(error: unknown): boolean {
  if (error instanceof ConnectionLost || error instanceof ReceiveTimeoutError) return true;
  // The member is down, or died during the connect.
  return ['ECONNREFUSED', 'ECONNRESET', 'EPIPE'].includes(
    (error as NodeJS.ErrnoException).code ?? '',
  );
}
