/**
 * Adapts a socket, or one end of a named pipe, to the `Pipe` port. A failure closes it, and is
 * reported as one `closed` call.
 */
import type { Duplex } from 'node:stream';
import type { Pipe, PipeHandlers } from '#actors/ports/processes.ts';

/** `socket` must allow half-open connections and have no listeners yet. */
export function wrapSocketAsPipe(
  socket: Duplex,
  handlers: PipeHandlers,
  destroy: () => void = () => socket.destroy(),
): Pipe {
  if (socket.readable)
    socket.on('data', (bytes) => handlers.data(bytes as Buffer)).on('end', () => handlers.ended());
  socket.on('drain', () => handlers.drained());
  // A 'close' event follows, which is all the owner needs.
  socket.on('error', () => undefined);
  socket.on('close', () => handlers.closed());
  return {
    get waitingBytes() {
      return socket.writableLength;
    },
    write: (bytes) => {
      if (socket.writable) socket.write(bytes);
    },
    end: () => {
      if (socket.writable) socket.end();
    },
    destroy,
    pause: () => {
      socket.pause();
    },
    resume: () => {
      socket.resume();
    },
  };
}
