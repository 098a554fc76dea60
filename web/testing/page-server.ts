/** A stand-in for the server of `mesozoo inspect --serve`, whose messages come from the test. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type WebSocket, WebSocketServer } from 'ws';
import {
  rejectedCode,
  type ServerMessage,
  type WatchRequest,
} from '../model/inspector-protocol.ts';
import { serveFile } from '../server/inspector-server.ts';

const host = '127.0.0.1';

export interface PageServer {
  readonly url: string;
  readonly port: number;
  send(message: ServerMessage): void;
  /** Drops every connection; new ones are accepted. */
  drop(): void;
  /** Closes every connection with a permanent rejection. */
  refuse(reason: string): void;
  stop(): Promise<void>;
}

export interface PageServerDeps {
  readonly port?: number;
  /** The messages that a new client receives first. */
  readonly handshake: () => readonly ServerMessage[];
  readonly onWatch: (sessionIds: readonly string[]) => void;
}

export async function startPageServer(deps: PageServerDeps): Promise<PageServer> {
  const http = createServer((request, response) => void serveFile(request, response, host));
  const sockets = new WebSocketServer({ server: http, path: '/live' });
  const emit = (socket: WebSocket, message: ServerMessage) => socket.send(JSON.stringify(message));
  sockets.on('connection', (socket) => {
    for (const message of deps.handshake()) emit(socket, message);
    socket.on('message', (data) => {
      deps.onWatch((JSON.parse(String(data)) as WatchRequest).watch);
    });
  });
  http.listen(deps.port ?? 0, host);
  await once(http, 'listening');
  const address = http.address();
  if (typeof address !== 'object' || address === null) throw new Error('no port');
  const drop = () => {
    for (const socket of sockets.clients) socket.terminate();
  };
  return {
    url: `http://${host}:${address.port}/`,
    port: address.port,
    send(message) {
      for (const socket of sockets.clients) emit(socket, message);
    },
    drop,
    refuse(reason) {
      for (const socket of sockets.clients) socket.close(rejectedCode, reason);
    },
    async stop() {
      drop();
      sockets.close();
      http.closeAllConnections();
      http.close();
      await once(http, 'close');
    },
  };
}
