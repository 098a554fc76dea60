/** The socket on which a worker takes the orders that its agent relays. */

import { constants, openSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { encodeFrame, WORKER_SOCKET, WorkerFrameReader } from '#actors/shared/worker-frames.ts';
import type { CallWorker } from '#actors/worker/call-worker.ts';
import { unpack } from '#protocol/core/codec.ts';
import type { WorkerOrder } from '#protocol/tasks/calls/worker-messages.ts';

/** Only the task's account can enter the sandbox, and the agent has validated each order. */
export function listenForAgent(sandbox: string, worker: CallWorker): void {
  let current: Socket | undefined;
  const server = createServer((socket) => {
    // What is unread on the old connection is older than what the new one will bring.
    current?.destroy();
    current = socket;
    const reader = new WorkerFrameReader();
    socket.on('data', (chunk: Buffer) => {
      for (const payload of reader.push(chunk)!) worker.receive(unpack(payload) as WorkerOrder);
    });
    // The agent has stopped, and its successor connects again.
    socket.on('error', () => undefined);
    socket.on('close', () => {
      if (current === socket) worker.setConnection(undefined);
    });
    worker.setConnection({
      send: (report) => socket.write(encodeFrame(report)),
      isCongested: () => socket.writableLength > 0,
    });
  });
  // The address of a socket has at most 107 bytes, and the sandbox's path may be longer.
  const directory = openSync(sandbox, constants.O_RDONLY | constants.O_DIRECTORY);
  server.listen(`/proc/self/fd/${directory}/${WORKER_SOCKET}`);
}
