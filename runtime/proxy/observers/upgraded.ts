/** Observes a connection that HTTP/1 has handed to another protocol. */
import { Http2Observer } from './http2.ts';
import { type Activity, FrameReader, type Observer, OPAQUE_OBSERVER } from './observer.ts';

/** The lowest opcode of a control frame, which may come between the fragments of a message. */
const CLOSE_OPCODE = 8;
const FINAL_BIT = 0x80;
const MASK_BIT = 0x80;
const MASK_BYTES = 4;
/** A close frame with the code 1001, "going away". */
const GOING_AWAY = Buffer.from('880203e9', 'hex');

/** `protocol` is the response's header `Upgrade`. */
export function observeUpgraded(protocol = ''): Observer {
  if (/^websocket$/i.test(protocol)) return new WebSocketObserver();
  if (/^h2c$/i.test(protocol)) return new Http2Observer(true);
  return OPAQUE_OBSERVER;
}

class WebSocketObserver implements Observer {
  private readonly client = new WebSocketReader();
  private readonly server = new WebSocketReader();

  onClientData(chunk: Buffer): void {
    this.client.frames.read(chunk);
  }

  onServerData(chunk: Buffer): void {
    this.server.frames.read(chunk);
  }

  getActivity(): Activity {
    return this.client.isBetweenMessages && this.server.isBetweenMessages ? 'lasting' : 'busy';
  }

  getCloseMessage(): Buffer | undefined {
    return this.server.hasClosed ? undefined : GOING_AWAY;
  }
}

/** One direction of a WebSocket. */
class WebSocketReader {
  readonly frames = new FrameReader((bytes) => this.readFrame(bytes));
  hasClosed = false;
  private expectsFragment = false;

  get isBetweenMessages(): boolean {
    return this.frames.isBetweenFrames && !this.expectsFragment;
  }

  /** The lengths 126 and 127 announce a longer field. */
  private readFrame(bytes: Buffer): number | undefined {
    const length = (bytes[1] ?? 0) & 0x7f;
    const lengthEnd = 2 + (length === 126 ? 2 : 0) + (length === 127 ? 8 : 0);
    if (bytes.length < lengthEnd) return undefined;
    const opcode = bytes[0]! & 0xf;
    this.hasClosed ||= opcode === CLOSE_OPCODE;
    if (opcode < CLOSE_OPCODE) this.expectsFragment = (bytes[0]! & FINAL_BIT) === 0;
    const headerBytes = lengthEnd + (bytes[1]! & MASK_BIT ? MASK_BYTES : 0);
    if (length === 127) return headerBytes + Number(bytes.readBigUInt64BE(2));
    return headerBytes + (length === 126 ? bytes.readUInt16BE(2) : length);
  }
}
