import type { Duplex } from 'node:stream';

/** Rejects a WebSocket upgrade with an HTTP status such as `403 Forbidden`. */
export function rejectUpgrade(socket: Duplex, status: string, reason: string): void {
  // The peer may never close its half of the connection.
  socket.once('finish', () => socket.destroy());
  socket.end(
    `HTTP/1.1 ${status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n${reason}\n`,
  );
}
