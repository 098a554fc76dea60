import type { Socket } from 'node:net';

/**
 * Closes a TCP connection whose other side is lost. A reset tells the peer that the stream is
 * incomplete. If the kernel has the whole stream and its end, a reset would discard what is not yet
 * sent, and libuv refuses one during the shutdown.
 */
export function abort(socket: Socket): void {
  const isWhole = socket.writableEnded && socket.writableLength === 0;
  if (socket.destroyed || isWhole) socket.destroy();
  else socket.resetAndDestroy();
}
