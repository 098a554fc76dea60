/**
 * Observes TLS by the types and lengths of its records. Session tickets and the control frames of
 * HTTP/2 are not turns: after them, a connection that awaits a reply would seem answered.
 */
import { type Activity, FrameReader, type Observer } from './observer.ts';
import { TurnObserver } from './turns.ts';

const HEADER_BYTES = 5;
const HANDSHAKE = 22;
const APPLICATION_DATA = 23;
/** What AES-GCM adds to a record. TLS 1.3 adds the same with every common cipher. */
const TLS_12_OVERHEAD_BYTES = 24;
const TLS_13_OVERHEAD_BYTES = 17;
/** A SETTINGS acknowledgement (9), a WINDOW_UPDATE (13), a PING (17), or two of them. */
const HTTP2_CONTROL_BYTES = new Set([9, 13, 17, 22, 26, 30]);
/** Eight settings, and two other control frames in the same record. */
const HTTP2_SETTINGS_BYTES_MAX = 9 + 8 * 6 + 30;
/** OpenSSL sends two of equal length, and other libraries at most one. */
const TICKETS_MAX = 2;

export function isTls(firstChunk: Buffer): boolean {
  return firstChunk[0] === HANDSHAKE && firstChunk[1] === 3;
}

export class TlsObserver implements Observer {
  private readonly turns = new TurnObserver();
  private readonly client = createRecordReader((length) => this.onClientRecord(length));
  private readonly server = createRecordReader((length) => this.onServerRecord(length));
  /** The server's choice is encrypted, so only the client's offer is known. */
  private offersHttp2: boolean | undefined;
  private isTls13 = false;
  private hasClientEncrypted = false;
  private expects: 'ticket' | 'settings' | 'data' = 'settings';
  private ticketCount = 0;
  private ticketBytes: number | undefined;

  onClientData(chunk: Buffer): void {
    this.offersHttp2 ??= chunk.includes('\x02h2');
    this.client.read(chunk);
  }

  onServerData(chunk: Buffer): void {
    this.server.read(chunk);
  }

  getActivity(drainStartMs: number): Activity {
    const activity = this.turns.getActivity(drainStartMs);
    // The reply to one call of HTTP/2 says nothing about the others, so only the server may close.
    return this.offersHttp2 && activity === 'lasting' ? 'recurring' : activity;
  }

  isBetweenRequests(): boolean {
    return !this.offersHttp2 && this.server.isBetweenFrames && this.turns.isBetweenRequests();
  }

  private onClientRecord(length: number): void {
    // In TLS 1.3, the first encrypted record is the handshake's Finished.
    const isFinished = this.isTls13 && !this.hasClientEncrypted;
    this.hasClientEncrypted = true;
    if (!isFinished && !this.isControl(length)) this.turns.onClientData({ length });
  }

  private onServerRecord(length: number): void {
    // Only TLS 1.3 encrypts the server's part of the handshake, and sends tickets as data after it.
    if (!this.hasClientEncrypted) {
      this.isTls13 = true;
      this.expects = 'ticket';
      return;
    }
    if (this.expects === 'ticket') {
      // A reply that is mistaken for a ticket only prolongs a drain.
      this.ticketBytes ??= length;
      if (length === this.ticketBytes && ++this.ticketCount <= TICKETS_MAX) return;
      this.expects = 'settings';
    }
    if (this.isControl(length)) return;
    const isSettings = this.expects === 'settings' && this.mayBeSettings(length);
    this.expects = 'data';
    if (!isSettings) this.turns.onServerData({ length });
  }

  private isControl(length: number): boolean {
    return this.offersHttp2 === true && HTTP2_CONTROL_BYTES.has(this.getPlainBytes(length));
  }

  private mayBeSettings(length: number): boolean {
    return this.offersHttp2 === true && this.getPlainBytes(length) <= HTTP2_SETTINGS_BYTES_MAX;
  }

  private getPlainBytes(length: number): number {
    return length - (this.isTls13 ? TLS_13_OVERHEAD_BYTES : TLS_12_OVERHEAD_BYTES);
  }
}

function createRecordReader(onEncrypted: (length: number) => void): FrameReader {
  return new FrameReader((bytes) => {
    if (bytes.length < HEADER_BYTES) return undefined;
    const length = bytes.readUInt16BE(3);
    if (bytes[0] === APPLICATION_DATA) onEncrypted(length);
    return HEADER_BYTES + length;
  });
}
