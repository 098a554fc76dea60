/** The sockets between the proxy and the instances. */
import { Socket } from 'node:net';

/** Keep-alive probes end the connections of a host that has vanished. */
export const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 15_000 };

type WriteCallback = (error?: Error | null) => void;

/**
 * Reports a failed write only after it has read all that has arrived. A server that refuses an
 * upload answers and closes, and an ordinary socket would discard that answer at the next write.
 */
class UpstreamSocket extends Socket {
  wasReset = false;

  override _write(chunk: Buffer, encoding: BufferEncoding, callback: WriteCallback): void {
    super._write(chunk, encoding, this.deferError(callback));
  }

  override _writev(chunks: Parameters<Required<Socket>['_writev']>[0], callback: WriteCallback) {
    super._writev!(chunks, this.deferError(callback));
  }

  private deferError(callback: WriteCallback): WriteCallback {
    return (error) => {
      this.wasReset ||= (error as NodeJS.ErrnoException | undefined)?.code === 'ECONNRESET';
      if (!error || this.readableEnded || this.destroyed) callback(error);
      else this.once('end', () => callback(error));
    };
  }
}

/** The kernel reports a reset only once. If a write has got it, reading ends as if all were well. */
export function wasReset(upstream: Socket): boolean {
  return upstream instanceof UpstreamSocket && upstream.wasReset;
}

export function connectUpstream(host: string, port: number, allowHalfOpen: boolean): Socket {
  return new UpstreamSocket({ ...SOCKET_OPTIONS, allowHalfOpen }).connect(port, host);
}

/**
 * Fails a socket whose peer has ended its side, if a keep-alive probe has since found the peer gone.
 * Nothing reads such a socket, so only a write reports that error. An empty one sends no packet.
 */
export function checkHalfClosed(socket: Socket): void {
  if (socket.readableEnded && socket.writable && socket.writableLength === 0) socket.write('');
}
