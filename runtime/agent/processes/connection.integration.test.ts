import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { connector, OWN_ACCOUNT } from './testing/connector.ts';

async function listen(onConnection?: (socket: Socket) => void) {
  const server = createServer({ allowHalfOpen: true }, onConnection);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { server, port: (server.address() as AddressInfo).port };
}

const connect = (port: number, account = OWN_ACCOUNT) =>
  connector.connect({ account }, 'localhost', port);

it('copies more than the buffers hold in both directions at once', async () => {
  const { port } = await listen((socket) => socket.pipe(socket));
  const sent = randomBytes(8 << 20);
  expect((await buffer(connect(port).end(sent))).equals(sent)).toBe(true);
});

it('delivers the words of a server that speaks first, and ours after it has ended its side', async () => {
  const { server, port } = await listen((socket) => socket.end('hello'));
  const accepted = once(server, 'connection');
  const stream = connect(port);
  let received = '';
  await once(
    stream.on('data', (chunk) => (received += chunk)),
    'end',
  );
  stream.end('goodbye');
  expect([received, await text((await accepted)[0])]).toEqual(['hello', 'goodbye']);
});

it('leaves no relay behind at a server that never closes', async () => {
  const { server, port } = await listen();
  const stream = connect(port);
  const [[socket]] = await Promise.all([once(server, 'connection'), once(stream, 'connect')]);
  stream.destroy();
  await once(socket.resume(), 'end');
  // Only a closed socket resets what is written to it.
  const writer = setInterval(() => socket.write('x'), 10);
  await once(socket, 'error').finally(() => clearInterval(writer));
});

it('forwards both directions whole, also to a server that reads late', async () => {
  const [sent, answer] = [randomBytes(1 << 20), randomBytes(8 << 20)];
  const { server, port } = await listen((socket) => socket.end(answer));
  const accepted = once(server, 'connection');
  const stream = connector.forward(undefined, port).end(sent);
  const [received] = await Promise.all([
    buffer(stream),
    Promise.race([once(stream, 'close'), once(stream, 'end')])
      .then(() => accepted)
      .then(async ([socket]) => expect((await buffer(socket)).equals(sent)).toBe(true)),
  ]);
  expect(received.equals(answer)).toBe(true);
});

it.each([undefined, OWN_ACCOUNT])(
  'resets a forwarded connection that the agent drops, as the account %s',
  async (account) => {
    const { server, port } = await listen();
    const stream = connector.forward(account, port);
    stream.write('a part');
    const [socket] = await once(server, 'connection');
    await once(socket, 'data');
    stream.destroy();
    await expect(buffer(socket)).rejects.toThrow('ECONNRESET');
  },
);

it.each([0, 32 << 20])('fails if the server resets during an upload of %i bytes', async (bytes) => {
  const { server, port } = await listen((socket) => socket.write('a part'));
  const stream = connector.forward(undefined, port);
  stream.write(Buffer.alloc(bytes));
  const [[socket]] = await Promise.all([once(server, 'connection'), once(stream, 'data')]);
  socket.resetAndDestroy();
  await expect(once(stream, 'end')).rejects.toThrow(/ECONNRESET|EPIPE/);
});

it("tells the server's refusal from the agent's own failure", async () => {
  const { server, port } = await listen();
  expect(await once(connect(port, 'ghost'), 'error')).toMatchObject([{ code: 'LAUNCH_FAILED' }]);
  await once(server.close(), 'close');
  expect(await once(connect(port), 'error')).toMatchObject([{ code: 'ECONNREFUSED' }]);
});

it.each([undefined, OWN_ACCOUNT])(
  'reaches a socket with a long path, but not through a link, as the account %s',
  async (account) => {
    const root = mkdtempSync(join(tmpdir(), 'mesozoo-socket-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    const server = createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));
    await once(server.listen(join(root, 'echo')), 'listening');
    onTestFinished(() => void server.close());
    const work = join(root, 'long'.repeat(30));
    mkdirSync(work);
    renameSync(join(root, 'echo'), join(work, 'echo'));
    symlinkSync('echo', join(work, 'link'));
    expect(await text(connector.connectToSocket(account, work, 'echo').end('hi'))).toBe('hi');
    for (const name of ['link', 'missing']) {
      const [error] = await once(connector.connectToSocket(account, work, name), 'error');
      expect(error.message).toMatch(name === 'link' ? /not a socket|ENOTSOCK/ : /ENOENT/);
    }
  },
);
