import { Agent, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { HttpRequest } from '#actors/ports/actor.ts';
import { type ClientAnswer, type HttpClient, httpConformance } from '#tests/conformance/http.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { openHttp } from './http.ts';

const http = openHttp();
const requests: HttpRequest[] = [];
let port = 0;
beforeAll(async () => {
  port = await reservePort();
  http.listen(
    { host: '127.0.0.1', port },
    (request, reply) => {
      requests.push(request);
      reply({ status: 200, contentType: 'text/plain; charset=utf-8', body: 'grüße' });
    },
    (reason) => expect.unreachable(reason),
  );
});
afterAll(() => http.close());

const url = (path: string) => `http://127.0.0.1:${port}${path}`;

it("a response has its type and length, and the request's path and query are decoded", async () => {
  const answer = await fetch(url('/a%20b?c=d%20e&c=f&g'));
  const query = new Map(Object.entries({ g: '', c: 'd e' }));
  expect(requests.pop()).toMatchObject({ method: 'GET', path: '/a b', query });
  expect(answer.headers.get('content-type')).toBe('text/plain; charset=utf-8');
  expect(answer.headers.get('content-length')).toBe('7');
  expect(await answer.text()).toBe('grüße');
});

it('without a body limit no body is read, and a repeated header has both values', async () => {
  const answer = await fetch(url('/'), {
    method: 'POST',
    body: 'not read',
    headers: [
      ['Accept', 'text/plain'],
      ['Accept', 'text/html'],
    ],
  });
  expect(answer.status).toBe(200);
  const { headers, body } = requests.pop()!;
  expect([headers.get('accept'), body.length]).toEqual(['text/plain, text/html', 0]);
});

it('a server with configured names rejects other Host names and cross-origin requests', async () => {
  const guarded = { host: '127.0.0.1', port: await reservePort(), ownNames: ['master-1'] };
  http.listen(
    guarded,
    (_, reply) => reply({ status: 200, contentType: 'text/plain', body: 'in' }),
    (reason) => expect.unreachable(reason),
  );
  const ask = async (host: string, origin?: string) => {
    const socket = connect(guarded.port, guarded.host);
    socket.write(`GET / HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n`);
    socket.write(origin === undefined ? '\r\n' : `Origin: ${origin}\r\n\r\n`);
    return Number((await text(socket)).split(' ')[1]);
  };
  expect(await ask(`127.0.0.1:${guarded.port}`)).toBe(200);
  expect(await ask('master-1:5050')).toBe(200);
  expect(await ask('elsewhere.example')).toBe(403);
  expect(await ask('localhost', 'http://elsewhere.example')).toBe(403);
});

it.each(['GET /%zz HTTP/1.1\r\nHost: a\r\n\r\n', 'nonsense\r\n\r\n'])(
  'a malformed request gets 400 and closes the connection: %j',
  async (bytes) => {
    const before = requests.length;
    const socket = connect(port, '127.0.0.1');
    socket.end(bytes);
    expect(await text(socket)).toMatch(/^HTTP\/1\.1 400 Bad Request\r\n/);
    expect(requests).toHaveLength(before);
  },
);

it("a taken address is reported with the system's error", async () => {
  const reason = await new Promise<string>((resolve) =>
    http.listen({ host: '127.0.0.1', port }, () => expect.unreachable('nobody asks'), resolve),
  );
  expect(reason).toContain('EADDRINUSE');
});

const bare = openHttp();
afterAll(() => bare.close());

httpConformance('the port over Node', async () => {
  const address = { host: '127.0.0.1', port: await reservePort() };
  return {
    http: bare,
    address,
    connect: () => createClient(address),
    until: (holds) => expect.poll(holds, { timeout: 10_000, interval: 5 }).toBe(true),
  };
});

function createClient(address: { readonly host: string; readonly port: number }): HttpClient {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  let incoming: IncomingMessage | undefined;
  return {
    ask({ method, path, headers = {}, body }) {
      const answer: ClientAnswer = {
        status: undefined,
        headers: {},
        bytes: 0,
        text: '',
        isEnded: false,
      };
      const pending = request({ ...address, method, path, agent, headers }, (response) => {
        incoming = response;
        answer.status = response.statusCode;
        answer.headers = response.headers as Record<string, string>;
        response.on('data', (bytes: Buffer) => {
          answer.bytes += bytes.length;
          if (answer.text.length < 1000) answer.text += bytes.toString();
        });
        response.on('end', () => {
          answer.isEnded = true;
        });
      });
      // A client that disconnects.
      pending.on('error', () => undefined);
      pending.end(body);
      return answer;
    },
    pause: () => incoming?.pause(),
    resume: () => incoming?.resume(),
    leave: () => agent.destroy(),
  };
}
