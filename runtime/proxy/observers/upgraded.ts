/** Observes a connection that HTTP/1 has handed to another protocol. */
import { Http2Observer } from './http2.ts';
import { type Activity, FrameReader, type Observer } from './observer.ts';

const CLOSE_OPCODE = 8;
/** A close frame with the code 1001, "going away". */
const GOING_AWAY = Buffer.from('880203e9', 'hex');

const ignore = () => undefined;

/** `protocol` is the response's header `Upgrade`. */
export function observeUpgraded(protocol = ''): Observer {
  if (/^websocket/i.test(protocol)) return new WebSocketObserver();
  if (/^h2c/i.test(protocol)) return new Http2Observer(true);
  return { onClientData: ignore, onServerData: ignore, getActivity: () => 'lasting' };
}

class WebSocketObserver implements Observer {
  readonly onClientData = ignore;
  private readonly server = new FrameReader((bytes) => this.readFrame(bytes));
  private hasServerClosed = false;

  onServerData(chunk: Buffer): void {
    this.server.read(chunk);
  }

  getActivity(): Activity {
    return this.server.isBetweenFrames ? 'lasting' : 'recurring';
  }

  getCloseMessage(): Buffer | undefined {
    return this.hasServerClosed ? undefined : GOING_AWAY;
  }

  /** A server's frames have no mask. The lengths 126 and 127 announce a longer field. */
  private readFrame(bytes: Buffer): number | undefined {
    const length = (bytes[1] ?? 0) & 0x7f;
    const headerBytes = 2 + (length === 126 ? 2 : 0) + (length === 127 ? 8 : 0);
    if (bytes.length < headerBytes) return undefined;
    this.hasServerClosed ||= (bytes[0]! & 0xf) === CLOSE_OPCODE;
    if (length === 127) return headerBytes + Number(bytes.readBigUInt64BE(2));
    return headerBytes + (length === 126 ? bytes.readUInt16BE(2) : length);
  }
}
