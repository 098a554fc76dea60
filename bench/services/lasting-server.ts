/**
 * The service of the scenarios `websocket`, `grpc` and `longpoll`. It dies of SIGTERM at once, so only
 * draining saves a request. `/slow` answers after 20 s, `/poll` never ends, and lasting connections
 * get a message every second.
 */
import { createServer } from 'node:http';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { WebSocketServer } from 'ws';

const SLOW_MS = 20_000;
const MESSAGE_INTERVAL_MS = 1000;
/** An empty message in gRPC's framing. */
const GRPC_MESSAGE = Buffer.alloc(5);
const ignore = () => undefined;

function sendUntilClosed(connection: NodeJS.EventEmitter, send: () => void): void {
  const timer = setInterval(send, MESSAGE_INTERVAL_MS);
  connection.on('close', () => clearInterval(timer)).on('error', ignore);
  send();
}

function createWebSocketServer() {
  const server = createServer(({ url }, response) => {
    if (url === '/poll') response.flushHeaders();
    else setTimeout(() => response.end('done'), url === '/slow' ? SLOW_MS : 0);
  });
  new WebSocketServer({ server }).on('connection', (socket) =>
    sendUntilClosed(socket, () => socket.send('tick')),
  );
  return server;
}

function createGrpcServer() {
  return createHttp2Server().on('stream', (stream: ServerHttp2Stream, headers) => {
    const reply = () => {
      stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
      return stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    };
    stream.on('error', ignore).resume();
    if (headers[':path'] === '/slow')
      setTimeout(() => stream.destroyed || reply().end(GRPC_MESSAGE), SLOW_MS);
    else sendUntilClosed(reply(), () => stream.write(GRPC_MESSAGE));
  });
}

const server = process.argv[2] === 'grpc' ? createGrpcServer() : createWebSocketServer();
server.listen(Number(process.env.PORT0), '127.0.0.1');
