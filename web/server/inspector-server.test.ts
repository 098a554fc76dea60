/** Tests the inspector's server on an in-memory cluster, with real sockets. */
import { once } from 'node:events';
import { request } from 'node:http';
import { connect } from 'node:net';
import { createWebSocketReceiver, type StatelyInspectionEvent } from '@statelyai/inspect';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { systemClock } from '../../runtime/basics/clock.ts';
import { World } from '../../runtime/inspection/testing/world.ts';
import { type InspectionServer, serveInspection } from './inspector-server.ts';

let world: World;
let server: InspectionServer;
const open: WebSocket[] = [];

beforeEach(async () => {
  world = new World();
  server = await serve();
});
afterEach(async () => {
  for (const socket of open.splice(0)) if (socket.readyState === socket.OPEN) socket.terminate();
  await server.close();
});

function serve(port = 0): Promise<InspectionServer> {
  return serveInspection({
    transport: world.connect(),
    clock: { ...systemClock, after: (delayMs, run) => world.clock.after(delayMs, run) },
    random: { next: () => 0.5, bytes: (count) => crypto.getRandomValues(new Uint8Array(count)) },
    cluster: 'mz',
    version: '1.2.3',
    host: '127.0.0.1',
    port,
  });
}

interface Response {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}
/** `fetch` would normalize the path and the headers. */
function get(
  path: string,
  headers: Record<string, string> = {},
  method = 'GET',
): Promise<Response> {
  return new Promise((resolve, reject) => {
    const sent = request({ port: server.port, path, headers, method }, async (response) => {
      let body = '';
      for await (const piece of response) body += piece;
      resolve({ status: response.statusCode!, headers: response.headers, body });
    });
    sent.on('error', reject).end();
  });
}

class Page {
  readonly messages: unknown[] = [];
  readonly socket: WebSocket;

  constructor(path = '/live', headers: Record<string, string> = {}, autoPong = true) {
    this.socket = new WebSocket(`ws://127.0.0.1:${server.port}${path}`, { headers, autoPong });
    open.push(this.socket);
    this.socket.on('message', (data) => this.messages.push(JSON.parse(String(data))));
  }

  items(): { readonly at: number; readonly event: Record<string, unknown> }[] {
    return this.messages.filter(Array.isArray).flat() as never;
  }

  watch(...sessionIds: unknown[]): void {
    this.socket.send(JSON.stringify({ watch: sessionIds }));
  }

  /** Waits until the server has read everything sent so far. */
  async isRead(): Promise<void> {
    this.socket.ping();
    await once(this.socket, 'pong');
  }
}

/** Advances the cluster's clock until the condition holds, or the test times out. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) {
    world.clock.advance(1);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

describe('the files', () => {
  it('include all that the pages load, with scripts that need no other file', async () => {
    const paths = ['/elk-worker.min.js'];
    for (const page of ['/', '/cluster/']) {
      const { headers, body } = await get(page);
      expect(headers['content-type']).toBe('text/html; charset=utf-8');
      for (const [, path] of body.matchAll(/"(?:\.|\/web)(\/[\w/.]+)"/g)) paths.push(path!);
    }
    expect(paths).toEqual(expect.arrayContaining(['/main.js', '/cluster/main.js', '/styles.css']));
    for (const path of paths) {
      const { status, body } = await get(path);
      expect(status, path).toBe(200);
      expect(/^import |ZodError/m.test(body), path).toBe(false);
    }
  }, 60_000);

  it.each([
    '/main.ts',
    '/testing/main.js',
    '/tsconfig.json',
    '/../package.json',
    '/..%2fpackage.json',
    '/lib/../package.json',
    '/lib/preact/package.json',
    '/lib/ws/index.js',
    '//etc/passwd',
    '/main.test.ts',
    '/Main.ts',
    '/main.ts%00.css',
    '/none.ts',
  ])('are not %s', async (path) => {
    expect((await get(path)).status).toBe(404);
  });

  it('have a Content-Security-Policy that allows only same-origin scripts', async () => {
    const { headers } = await get('/');
    const policy = String(headers['content-security-policy']);
    expect(policy).toMatch(/^default-src 'none'; script-src 'self';/);
    expect(policy).not.toContain('unsafe');
  });

  it('are sent again only when they have changed', async () => {
    const known = { 'if-none-match': String((await get('/styles.css')).headers.etag) };
    expect(await get('/styles.css', known)).toMatchObject({ status: 304, body: '' });
    expect(await get('/icon.svg', known)).toMatchObject({ status: 200 });
  });

  it('are only for GET', async () => {
    expect((await get('/', {}, 'POST')).status).toBe(405);
    expect(await get('/', {}, 'HEAD')).toMatchObject({ status: 200, body: '' });
  });
});

describe('a request with a foreign Host or Origin', () => {
  it.each([
    [{ host: 'evil.example' }, 403],
    [{ host: 'evil.example:80' }, 403],
    [{ host: '127.0.0.1.evil.example' }, 403],
    [{ host: 'localhost:1' }, 200],
    [{ host: '[::1]:1' }, 200],
    [{ host: '192.168.0.7' }, 200],
    [{ host: 'localhost', origin: 'http://localhost' }, 200],
    [{ host: 'localhost', origin: 'http://evil.example' }, 403],
    [{ host: 'localhost:1', origin: 'http://localhost:2' }, 403],
    [{ host: 'localhost', origin: 'null' }, 403],
  ])('%j gets %i, on HTTP and on the WebSocket', async (headers, status) => {
    expect((await get('/', headers)).status).toBe(status);
    for (const path of ['/live', '/stately']) {
      const { socket } = new Page(path, headers);
      const [opened] = (await Promise.race([
        once(socket, 'open').then(() => [200]),
        once(socket, 'unexpected-response').then(([, response]) => [
          (response as { statusCode: number }).statusCode,
        ]),
      ])) as [number];
      expect(opened).toBe(status);
    }
  });

  it('gets an error on a path without a WebSocket', async () => {
    const { socket } = new Page('/other');
    const [, response] = (await once(socket, 'unexpected-response')) as [
      unknown,
      { statusCode: number },
    ];
    expect(response.statusCode).toBe(404);
  });
});

describe('a rejected WebSocket client', () => {
  const formatUpgrade = () =>
    `GET /nope HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`;

  it('does not crash the server by resetting the connection', async () => {
    const uncaught: unknown[] = [];
    const note = (error: unknown) => uncaught.push(error);
    process.on('uncaughtException', note);
    try {
      const resets = Array.from({ length: 30 }, async () => {
        const socket = connect(server.port, '127.0.0.1');
        await once(socket, 'connect');
        await new Promise<void>((resolve) => socket.write(formatUpgrade(), () => resolve()));
        socket.resetAndDestroy();
        await once(socket, 'close');
      });
      await Promise.all(resets);
      expect((await get('/')).status).toBe(200);
    } finally {
      process.off('uncaughtException', note);
    }
    expect(uncaught).toEqual([]);
  });

  it('is disconnected even if it keeps its half of the connection open', async () => {
    const socket = connect({ port: server.port, host: '127.0.0.1', allowHalfOpen: true });
    socket.on('error', () => undefined);
    socket.write(formatUpgrade());
    let answer = '';
    for await (const piece of socket.iterator({ destroyOnReturn: false })) answer += piece;
    expect(answer).toMatch(/^HTTP\/1\.1 404 /);
    const closed = new Promise((resolve) => socket.once('close', resolve));
    // The server has closed the socket, so the write causes a reset.
    const writing = setInterval(() => socket.write('x'), 5);
    await closed;
    clearInterval(writing);
  });
});

describe('an inspector client', () => {
  it('receives hello, then the replay, then live events', async () => {
    const door = world.door('1');
    await until(() => world.received.length > 0);
    door.send({ type: 'OPENED' });
    world.clock.advance(1);
    const page = new Page();
    await until(() => page.items().length === 2);
    expect(page.messages[0]).toEqual({
      hello: {
        cluster: 'mz',
        version: '1.2.3',
        nowMs: expect.any(Number),
        definitions: expect.objectContaining({ delivery: expect.stringContaining('"pending"') }),
      },
    });
    door.send({ type: 'CLOSED' });
    await until(() => page.items().length === 3);
    const [, , last] = page.items();
    expect(last).toEqual({
      at: Number(last!.event.createdAt),
      event: expect.objectContaining({
        type: '@xstate.snapshot',
        sessionId: 'master.1',
        event: { type: 'CLOSED' },
        snapshot: { status: 'active', value: 'closed', since: expect.any(Number) },
      }),
    });
  });

  it('receives the definition and payloads of a chart only while it is open', async () => {
    const door = world.door('1');
    const page = new Page();
    await until(() => page.items().length === 1);
    page.watch('master.1', 'nothing.1', 'master');
    await until(() => page.items().some(({ event }) => event.definition !== undefined));
    const drawn = page.items().find(({ event }) => event.definition !== undefined)!;
    expect(JSON.parse(String(drawn.event.definition))).toMatchObject({
      id: 'door',
      initial: 'closed',
      states: { open: { after: { closingDelay: 'closed' } } },
    });
    door.send({ type: 'OPENED', by: 'wind' });
    await until(() => JSON.stringify(page.items()).includes('wind'));
    page.watch();
    await page.isRead();
    world.clock.advance(11_000);
    // The socket may have closed already.
    door.send({ type: 'OPENED', by: 'hand' });
    const states = () => page.items().filter(({ event }) => event.type === '@xstate.snapshot');
    const last = () => (states().at(-1)?.event.event as { type: string } | undefined)?.type;
    await until(() => last() === 'OPENED' && states().length > 2);
    expect(JSON.stringify(page.items())).not.toContain('hand');
  });

  it('that comes later and has the chart open gets the definition too', async () => {
    world.door('1');
    const first = new Page();
    await once(first.socket, 'open');
    first.watch('master.1');
    await until(() => first.items().some(({ event }) => event.definition !== undefined));
    const second = new Page();
    await until(() => second.items().some(({ event }) => event.definition !== undefined));
  });

  it.each([
    ['{"watch"', 'a message must be JSON'],
    ['{"watch":[1]}', 'expected {"watch": ["kind.id", …]}'],
    ['null', 'expected {"watch": ["kind.id", …]}'],
    [JSON.stringify({ watch: Array(65).fill('master.1') }), 'at most 64 actors can be watched'],
  ])('that sends %.20s is closed with a reason', async (message, why) => {
    const { socket } = new Page();
    await once(socket, 'open');
    socket.send(message);
    const [code, reason] = (await once(socket, 'close')) as [number, Buffer];
    expect([code, String(reason)]).toEqual([1008, why]);
  });

  it('that sends too much is closed', async () => {
    const { socket } = new Page();
    await once(socket, 'open');
    socket.send('x'.repeat(100_000));
    expect((await once(socket, 'close'))[0]).toBe(1009);
  });

  it('is warned of a cluster problem, and notified when it is resolved', async () => {
    const page = new Page();
    await until(() => page.messages.length > 0);
    world.setConnected(false);
    world.setConnected(true);
    await until(() => page.messages.length >= 3);
    expect(page.messages.slice(1)).toEqual([
      { warning: { message: 'the connection to NATS is lost' } },
      { warning: null },
    ]);
    world.setConnected(false);
    const later = new Page();
    await until(() => later.messages.length === 2);
    expect(later.messages[1]).toEqual({ warning: { message: 'the connection to NATS is lost' } });
  });

  it('is warned while it exceeds the lease limit', async () => {
    const pages: Page[] = [];
    for (let index = 0; index < 5; index += 1) {
      const page = new Page();
      await once(page.socket, 'open');
      page.watch(...Array.from({ length: 64 }, (_, each) => `task.t-${index}-${each}`));
      await page.isRead();
      pages.push(page);
    }
    const [first, , , , last] = pages as [Page, Page, Page, Page, Page];
    await until(() => last.messages.length > 1);
    expect(last.messages.slice(1)).toEqual([
      {
        warning: {
          isPartial: true,
          message: expect.stringMatching(/at most 256 actors .* close some charts/) as string,
        },
      },
    ]);
    const receiver = new Page('/stately?actor=task.other');
    expect((await once(receiver.socket, 'close'))[0]).toBe(1013);
    first.watch();
    await until(() => last.messages.length > 2);
    expect(last.messages.at(-1)).toEqual({ warning: null });
    expect(first.messages).toHaveLength(1);
  });

  it('is disconnected if it misses a ping', async () => {
    const [here, away] = [new Page(), new Page('/live', {}, false)];
    await until(() => [here, away].every((page) => page.messages.length > 0));
    for (let round = 0; round < 3; round += 1) {
      const sent = once(here.socket, 'ping');
      const noticed = round === 0 ? once(away.socket, 'ping') : undefined;
      world.clock.advance(15_000);
      await Promise.all([sent, noticed]);
      await here.isRead();
    }
    await until(() => away.socket.readyState === away.socket.CLOSED);
    expect(here.socket.readyState).toBe(here.socket.OPEN);
  });

  it('is disconnected when the server shuts down', async () => {
    const { socket } = new Page();
    await once(socket, 'open');
    const closed = once(socket, 'close');
    await server.close();
    expect((await closed)[0]).toBe(1001);
    server = await serve();
  });
});

describe('a receiver of @statelyai/inspect', () => {
  const receive = (path: string) => {
    const got: StatelyInspectionEvent[] = [];
    createWebSocketReceiver({ server: `ws://127.0.0.1:${server.port}${path}` }).subscribe((event) =>
      got.push(event),
    );
    return got;
  };

  it("receives each actor's definition before its events", async () => {
    const door = world.door('1');
    for (const got of [receive('/stately'), receive('/stately?actor=master')]) {
      await until(() => got.length > 0);
      expect(got[0]).toMatchObject({ type: '@xstate.actor', sessionId: 'master.1' });
      expect(JSON.parse((got[0] as { definition: string }).definition)).toMatchObject({
        id: 'door',
        initial: 'closed',
      });
      const before = got.length;
      door.send({ type: 'KNOCKED' });
      await until(() => got.length >= before + 2);
      expect(got.slice(-2).map((event) => event.type)).toEqual([
        '@xstate.event',
        '@xstate.snapshot',
      ]);
    }
  });

  it('that selects one actor receives no others', async () => {
    const doors = [world.door('1'), world.door('2')];
    const got = receive('/stately?actor=master.2');
    await until(() => got.length > 0);
    for (const door of doors) door.send({ type: 'KNOCKED' });
    await until(() => got.length >= 3);
    expect(new Set(got.map((event) => event.sessionId))).toEqual(new Set(['master.2']));
  });

  it('that selects an unknown kind is rejected', async () => {
    const { socket } = new Page('/stately?actor=nothing');
    const [code, reason] = (await once(socket, 'close')) as [number, Buffer];
    expect([code, String(reason)]).toEqual([1008, 'expected ?actor=KIND or ?actor=KIND.ID']);
  });
});

it('suggests a remedy when the port is in use', async () => {
  await expect(serve(server.port)).rejects.toMatchObject({
    code: 'BAD_ARGUMENT',
    message: expect.stringMatching(/EADDRINUSE.*choose another with --port/) as string,
  });
});
