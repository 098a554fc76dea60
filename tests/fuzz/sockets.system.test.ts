/** Parsers behind real sockets. An exception in a server is uncaught, which fails the run. */
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { getLoginSocketAddress } from '#runtime/auth/local-auth.ts';
import { openHttp } from '#runtime/net/http/http.ts';
import { fetchText, host, listen, startProxy } from '#runtime/proxy/testing/fixture.ts';
import { createMultiplexer } from '#supervisor/install/multiplexer.ts';
import { startLoginServer } from '#supervisor/logins/login-server.ts';
import { isListening, reservePort } from '../support/nats-server.ts';
import { fuzzTarget } from './fuzzer.ts';

const REQUESTS = [
  'GET /a%20b/../c?d=%C3%BC&e HTTP/1.1\r\nHost: localhost:80\r\nAccept-Encoding: gzip;q=0.5\r\nOrigin: http://localhost\r\n\r\n',
  'POST http://localhost/ HTTP/1.1\r\nHost: [::1]\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\nab',
  'PUT / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nA: b\r\n\r\n',
  'GET / HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nab',
];
const RESPONSES = [
  'HTTP/1.1 200 OK\r\nConnection: close, a\r\nA: b\r\nContent-Length: 2\r\n\r\nab',
  'HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 404 Not Found\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nA: b\r\n\r\n',
  'HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nab',
];
const ignoreError = () => undefined;

/** Resolves when the server has closed the connection. */
function send(socket: Socket, bytes: Buffer): Promise<unknown> {
  socket.on('error', ignoreError).end(bytes).resume();
  return new Promise((resolve) => socket.once('close', resolve));
}

test('requests to the HTTP server', async () => {
  const [http, port] = [openHttp(), await reservePort()];
  onTestFinished(() => http.close());
  http.listen(
    { host, port, bodyBytesMax: 1000 },
    (_, reply) => reply({ status: 200, contentType: 'text/plain', body: 'ok' }),
    (reason) => expect.unreachable(reason),
  );
  await expect.poll(() => isListening(port)).toBe(true);
  await fuzzTarget({ samples: REQUESTS, parse: (bytes) => send(connect(port, host), bytes) });
  expect(await fetchText(`http://${host}:${port}`)).toBe('ok');
});

test('requests to the proxy', async () => {
  const instance = createHttpServer((_, response) => response.end('ok'));
  const { port, url } = await startProxy('http', await listen(instance));
  await fuzzTarget({ samples: REQUESTS, parse: (bytes) => send(connect(port, host), bytes) });
  await expect.poll(() => fetchText(url)).toBe('ok');
});

test("an instance's responses to the proxy", async () => {
  let response: Buffer;
  const instance = createServer((socket) =>
    socket.on('error', ignoreError).once('data', () => socket.end(response)),
  );
  const { port } = await startProxy('http', await listen(instance));
  const parse = async (bytes: Buffer) => {
    response = bytes;
    for (const request of [REQUESTS[0]!, REQUESTS[3]!]) {
      const socket = connect(port, host).on('error', ignoreError);
      socket.once('data', () => socket.end()).write(request);
      await new Promise((resolve) => socket.once('close', resolve));
    }
  };
  await fuzzTarget({ samples: RESPONSES, parse, runs: 40 });
});

test("an installer's download requests", async () => {
  const getPath = () => import.meta.filename;
  const server = createMultiplexer(
    createServer((socket) => socket.destroy()),
    {
      installerPath: getPath,
      archivePath: getPath,
      getInvitationState: async () => 'open',
    },
  );
  const port = await listen(server);
  await fuzzTarget({
    samples: ['', ' invitation 12'].map((rest) => `install ${'a'.repeat(64)}${rest}\n`),
    parse: (bytes) => send(connect(port, host), bytes),
    runs: 30,
  });
});

test('requests to the login server, none of which proves an account', async () => {
  const port = await reservePort();
  const resolveLogin = vi.fn();
  const server = await startLoginServer(port, resolveLogin);
  onTestFinished(() => server.close());
  const parse = (bytes: Buffer) =>
    send(connect(getLoginSocketAddress(port)), Buffer.from(`${bytes}\n${bytes}\n`));
  await fuzzTarget({ samples: [{ owner: 'alice' }], parse, runs: 30 });
  expect(resolveLogin).not.toHaveBeenCalled();
});
