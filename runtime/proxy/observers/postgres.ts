/** Observes PostgreSQL's protocol, in which the server says when a session is outside a transaction. */
import {
  type Activity,
  FrameReader,
  type Observer,
  OPAQUE_OBSERVER,
  type SwitchObserver,
} from './observer.ts';

const PROTOCOL_3 = 3;
/** The first half of the codes that ask for TLS or GSSAPI, which the server answers with one byte. */
const NEGOTIATION = 1234;
const STARTUP_BYTES_MAX = 10_000;
/** The SQLSTATE of "the database system is starting up" and "… is shutting down". */
const CANNOT_CONNECT_NOW = '\0C57P03\0';
/** The first query of a younger session is probably on its way. */
const NEW_SESSION_MS = 500;
const HEADER_BYTES = 5;
const clientTypes = {
  /** Query, Sync and FunctionCall, which the server answers with ReadyForQuery. */
  answered: 'QSF',
  /** Query and Execute. */
  statements: 'QE',
  /** A password, Flush and the messages of a COPY, which begin nothing. */
  continuing: 'pHdcf',
  sync: 'S',
  copyDone: 'c',
};
const serverTypes = { commandComplete: 'C', copyIn: 'G', error: 'E', readyForQuery: 'Z' };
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
  private syncsSinceStatement = 0;
  /** The Sync messages between the client's last COPY and its CopyDone. */
  private syncsInCopy = 0;
  private isInTransaction = false;
  private loginMs: number | undefined;

  constructor(switchTo: SwitchObserver) {
    this.switchTo = switchTo;
  }

  onClientData(chunk: Buffer): void {
    if (this.phase === 'started') {
      this.startup = undefined;
      this.client.read(chunk);
    } else if (!isPostgres(chunk)) this.switchTo(OPAQUE_OBSERVER);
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
    // The server answers a request for encryption with one byte. After "N" (no), the client starts
    // over in plain text. After any other answer, we cannot read the session.
    if (this.phase === 'started') this.server.read(chunk);
    else if (answer === 'N') this.phase = 'starting';
    else this.switchTo(OPAQUE_OBSERVER);
  }

  getActivity(): Activity {
    const isAnswered = this.awaitedCount === 0 && !this.hasUnsyncedMessages;
    const isComplete = this.client.isBetweenFrames && this.server.isBetweenFrames;
    if (this.loginMs === undefined || !isAnswered || !isComplete) return 'busy';
    const isNew = performance.now() - this.loginMs < NEW_SESSION_MS;
    return this.isInTransaction || isNew ? 'busy' : 'idle';
  }

  getCloseMessage(): Buffer {
    const message = Buffer.from(`E\0\0\0\0${ADMIN_SHUTDOWN}`, 'latin1');
    message.writeUInt32BE(message.length - 1, 1);
    return message;
  }

  /** PostgreSQL listens, and so passes a TCP check, before it has finished its recovery. */
  getReplay(serverChunk: Buffer): Buffer | undefined {
    return this.startup && serverChunk.includes(CANNOT_CONNECT_NOW) ? this.startup : undefined;
  }

  private readClientMessage(bytes: Buffer): number | undefined {
    if (bytes.length < HEADER_BYTES) return undefined;
    const type = String.fromCharCode(bytes[0]!);
    const isAnswered = clientTypes.answered.includes(type);
    if (isAnswered) this.awaitedCount += 1;
    if (!clientTypes.continuing.includes(type)) this.hasUnsyncedMessages = !isAnswered;
    if (clientTypes.statements.includes(type)) this.syncsSinceStatement = 0;
    if (type === clientTypes.sync) this.syncsSinceStatement += 1;
    if (type === clientTypes.copyDone) {
      this.syncsInCopy = this.syncsSinceStatement;
      // Only a further Sync commits a COPY of the extended protocol.
      this.hasUnsyncedMessages ||= this.syncsInCopy > 0;
    }
    return readLength(bytes);
  }

  private readServerMessage(bytes: Buffer): number | undefined {
    if (bytes.length < HEADER_BYTES) return undefined;
    const type = String.fromCharCode(bytes[0]!);
    if (type === serverTypes.readyForQuery) {
      if (bytes.length === HEADER_BYTES) return undefined;
      this.isInTransaction = String.fromCharCode(bytes[HEADER_BYTES]!) !== 'I';
      this.awaitedCount -= 1;
      this.loginMs ??= performance.now();
    }
    if (type === serverTypes.copyIn) this.isCopying = true;
    // The server ignores a Sync during a COPY. After an error it may not have, so the Sync stays awaited.
    if (type === serverTypes.error) this.isCopying = false;
    if (type === serverTypes.commandComplete && this.isCopying) {
      this.isCopying = false;
      this.awaitedCount -= this.syncsInCopy;
    }
    // The server has answered more than we saw the client ask, so our count cannot be trusted.
    if (this.awaitedCount < 0) this.switchTo(OPAQUE_OBSERVER);
    return readLength(bytes);
  }
}

/** A message with an impossible length never ends, which keeps the connection busy. */
function readLength(header: Buffer): number {
  const length = 1 + header.readUInt32BE(1);
  return length < HEADER_BYTES ? Infinity : length;
}
