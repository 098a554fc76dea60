/** A socket, or one end of a named pipe, as the port Pipe has it. One that fails is closed: whoever holds it is told that, once. */
import type { Socket } from 'node:net';
import type { Pipe, PipeHandlers } from '../../actors/ports/processes.ts';

/** `socket` allows half-open connections, and nobody has listened to it yet. */
export function pipeOver(socket: Socket, handlers: PipeHandlers): Pipe {
  if (socket.readable)
    socket.on('data', (bytes) => handlers.data(bytes as Buffer)).on('end', () => handlers.ended());
  socket.on('drain', () => handlers.drained());
  // 'close' follows, and says all that there is to do about it.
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
    destroy: () => {
      socket.destroy();
    },
    pause: () => {
      socket.pause();
    },
    resume: () => {
      socket.resume();
    },
  };
}
