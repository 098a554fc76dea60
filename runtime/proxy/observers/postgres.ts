/** Observes PostgreSQL's protocol, in which the server says when a session is outside a transaction. */
import { type Activity, FrameReader, type Observer, type SwitchObserver } from './observer.ts';
import { TlsObserver } from './tls.ts';
import { TurnObserver } from './turns.ts';

const PROTOCOL_3 = 3;
/** The first half of the codes that ask for TLS or GSSAPI, which the server answers with one byte. */
const NEGOTIATION = 1234;
const STARTUP_BYTES_MAX = 10_000;
/** The SQLSTATE of "the database system is starting up" and "… is shutting down". */
const CANNOT_CONNECT_NOW = '\0C57P03\0';
/** A client that has just logged in, or is in the middle of a transaction, is about to go on. */
const SETTLE_MS = 500;
const SLOW_STATEMENT_MS = 250;
/** A transaction that has written is awaited, unless its client has been silent for this long. */
const ABANDONED_MS = 25_000;
/** Some drivers begin a transaction with every query, and leave it open. */
const READING_TAG = /^(BEGI|STAR|SELE|SHOW|SET\0|COMM|ROLL)/;
const TAG_BYTES = 4;
/** What the server itself says at a fast shutdown. */
const ADMIN_SHUTDOWN = 'SFATAL\0VFATAL\0C57P01\0Mterminating connection: the instance stops\0\0';

export function isPostgres(firstChunk: Buffer): boolean {
  if (firstChunk.length < 8 || firstChunk.length > STARTUP_BYTES_MAX) return false;
  const code = firstChunk.readUInt16BE(4);
  const isWhole = firstChunk.readUInt32BE(0) === firstChunk.length;
  return isWhole && (code === PROTOCOL_3 || code === NEGOTIATION);
}

export class PostgresObserver implements Observer {
  private readonly switchTo: SwitchObserver;
  private readonly client = new FrameReader((bytes) => this.readClientMessage(bytes));
  private readonly server = new FrameReader((bytes) => this.readServerMessage(bytes));
  private phase: 'starting' | 'negotiating' | 'started' = 'starting';
  /** The client's startup message, until the server has answered it. */
  private startup: Buffer | undefined;
  /** How many ReadyForQuery messages the client awaits. */
  private awaitedCount = 0;
  /** Whether the client has sent messages after the last one that asks for ReadyForQuery. */
  private hasUnsyncedMessages = false;
  private isCopying = false;
  /** In the current transaction. */
  private hasWritten = false;
  private askedMs = 0;
  private answeredMs = 0;
  private loginMs: number | undefined;
  /** When the open transaction began, or last had a slow answer. */
  private transactionMs: number | undefined;
  private isReplicating = false;

  constructor(switchTo: SwitchObserver) {
    this.switchTo = switchTo;
  }

  onClientData(chunk: Buffer): void {
    if (this.phase === 'started') {
      this.startup = undefined;
      this.askedMs = performance.now();
      this.client.read(chunk);
    } else if (!isPostgres(chunk)) this.switchTo(new TurnObserver());
    else if (chunk.readUInt16BE(4) === NEGOTIATION) this.phase = 'negotiating';
    else {
      this.phase = 'started';
      this.startup = chunk;
      this.awaitedCount = 1;
    }
  }

  onServerData(chunk: Buffer): void {
    this.startup = undefined;
    const answer = String.fromCharCode(chunk[0]!);
    if (this.phase === 'started') this.server.read(chunk);
    else if (answer === 'N') this.phase = 'starting';
    else this.switchTo(answer === 'S' ? new TlsObserver() : new TurnObserver());
  }

  getActivity(): Activity {
    if (this.isReplicating) return 'lasting';
    const isAnswered = this.awaitedCount === 0 && !this.hasUnsyncedMessages;
    const isComplete = this.client.isBetweenFrames && this.server.isBetweenFrames;
    if (this.loginMs === undefined || !isAnswered || !isComplete) return 'busy';
    const nowMs = performance.now();
    if (this.hasWritten) return nowMs - this.answeredMs < ABANDONED_MS ? 'busy' : 'lasting';
    return nowMs - (this.transactionMs ?? this.loginMs) < SETTLE_MS ? 'busy' : 'idle';
  }

  getCloseMessage(): Buffer | undefined {
    if (!this.server.isBetweenFrames) return undefined;
    const message = Buffer.from(`E\0\0\0\0${ADMIN_SHUTDOWN}`, 'latin1');
    message.writeUInt32BE(message.length - 1, 1);
    return message;
  }

  /** PostgreSQL listens, and so passes a TCP check, before it has finished its recovery. */
  getReplay(serverChunk: Buffer): Buffer | undefined {
    return this.startup && serverChunk.includes(CANNOT_CONNECT_NOW) ? this.startup : undefined;
  }

  private readClientMessage(bytes: Buffer): number | undefined {
    if (bytes.length < 5) return undefined;
    const type = String.fromCharCode(bytes[0]!);
    // Query, Sync and FunctionCall. The others are passwords and the data of a COPY.
    const isSync = 'QSF'.includes(type);
    if (isSync) this.awaitedCount += 1;
    if (!'pdcf'.includes(type)) this.hasUnsyncedMessages = !isSync;
    return 1 + bytes.readUInt32BE(1);
  }

  private readServerMessage(bytes: Buffer): number | undefined {
    const type = String.fromCharCode(bytes[0]!);
    if (bytes.length < 5) return undefined;
    const length = 1 + bytes.readUInt32BE(1);
    const bodyEnd = Math.min(length, 5 + TAG_BYTES);
    if (bytes.length < bodyEnd) return undefined;
    // CommandComplete, CopyInResponse, CopyBothResponse and ReadyForQuery.
    if (type === 'C') this.hasWritten ||= !READING_TAG.test(bytes.toString('latin1', 5, bodyEnd));
    if (type === 'G') this.isCopying = true;
    if (type === 'W') this.isReplicating = true;
    if (type === 'Z') this.onReady(bytes.toString('latin1', 5, bodyEnd) !== 'I');
    return length;
  }

  private onReady(isInTransaction: boolean): void {
    // The server ignores a Sync during a COPY from the client.
    this.awaitedCount = this.isCopying ? 0 : Math.max(0, this.awaitedCount - 1);
    this.isCopying = this.isReplicating = false;
    this.answeredMs = performance.now();
    this.loginMs ??= this.answeredMs;
    this.hasWritten &&= isInTransaction;
    const wasSlow = this.answeredMs - this.askedMs > SLOW_STATEMENT_MS;
    if (!isInTransaction) this.transactionMs = undefined;
    else if (this.transactionMs === undefined || wasSlow) this.transactionMs = this.answeredMs;
  }
}
