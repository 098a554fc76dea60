import type { Duplex } from 'node:stream';

/** Answers one who has asked for a WebSocket. `status`: `403 Forbidden`. */
export function refuse(socket: Duplex, status: string, why: string): void {
  // The other side may never close its half.
  socket.once('finish', () => socket.destroy());
  socket.end(
    `HTTP/1.1 ${status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n${why}\n`,
  );
}
