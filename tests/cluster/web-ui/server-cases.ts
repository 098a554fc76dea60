/** Tests the web UI's server without a browser: static files, authentication and the relay. */
import { once } from 'node:events';
import { request } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import { limits } from '#protocol/core/limits.ts';
import { rejectedCode } from '#web/model/inspector-protocol.ts';
import { closeCodes, type Session } from '#web/model/relay-protocol.ts';
import { longTimeout } from '../harness.ts';
import { type Fixture, testOptions } from './fixture.ts';

export function serverCases(fixture: () => Fixture): void {
  const getHost = (master: number) => `localhost:${fixture().cluster.httpPorts.masters[master]}`;

  function socketTo(master: number, path: string, options?: ClientOptions): WebSocket {
    const socket = new WebSocket(`ws://${getHost(master)}${path}`, options);
    onTestFinished(() => socket.on('error', () => undefined).terminate());
    return socket;
  }

  async function link(master = 0, query = '', options?: ClientOptions, handshake = {}) {
    const socket = socketTo(master, `/web/link${query}`, options);
    await once(socket, 'open');
    const exchange = async (message: object) => {
      socket.send(JSON.stringify(message));
      return JSON.parse(String((await once(socket, 'message'))[0])).reply;
    };
    const session: Session = await exchange(handshake);
    return {
      socket,
      session,
      call: (endpoint: string, body = {}) => exchange({ id: 1, endpoint, body, timeoutMs: 30_000 }),
    };
  }

  test(
    'each master serves the web UI, but no server code or other files',
    testOptions,
    async () => {
      for (const master of [0, 1]) {
        const page = await fetch(`http://${getHost(master)}/`);
        expect(await page.text()).toContain('/web/cluster/main.js');
        expect(page.headers.get('content-security-policy')).toMatch(
          /^default-src 'none'; script-src 'self'/,
        );
        expect(await (await link(master)).call('policy.get')).toMatchObject({ policy: 'fcfs' });
      }
      const script = await (await fetch(`http://${getHost(0)}/web/cluster/main.js`)).text();
      expect(script, 'one script for all views').toContain('Outstanding offers');
      for (const path of [
        '/web/server/middleware.ts',
        '/web/cluster/main.ts',
        '/web/..%2Fpackage.json',
        '/protocol/core/codec.ts',
        '/web/lib/ws/index.js',
      ])
        expect((await fetch(`http://${getHost(0)}${path}`)).status, path).toBe(404);
    },
  );

  test(
    "an h2c upgrade request, as Java's client sends, gets an ordinary response",
    testOptions,
    async () => {
      const headers = { connection: 'Upgrade', upgrade: 'h2c' };
      const [answer] = await once(request(`http://${getHost(0)}/`, { headers }).end(), 'response');
      expect(answer.resume().statusCode).toBe(200);
    },
  );

  test(
    'a cross-origin page is accepted only with the token for its origin',
    testOptions,
    async () => {
      const origin = `http://${getHost(0)}`;
      const pass = `?pass=${(await link(0, '', { origin })).session.pass}`;
      expect((await link(1, pass, { origin })).session.owner).toBe('local');
      await expect(link(1, '', { origin })).rejects.toThrow('403');
      await expect(link(1, pass, { origin: 'http://localhost:1' })).rejects.toThrow('403');
      await expect(link(1, pass, { origin, headers: { host: 'other.example' } })).rejects.toThrow(
        '403',
      );
    },
  );

  test(
    'only allowlisted endpoints are relayed, and a malformed message closes the socket',
    testOptions,
    async () => {
      const { call } = await link();
      for (const name of [
        'quorum.state',
        'agent.to.a',
        'znode.delete',
        'task.at.files-a.b',
        'task.*',
      ])
        expect((await call(name)).error.message, name).toContain('is not available to the web UI');
      for (const [garbage, code] of [
        ['{"id":', closeCodes.malformed],
        ['x'.repeat(limits.webUiRequestBytes + 1), 1009],
      ] as const) {
        const { socket } = await link();
        socket.send(garbage);
        expect((await once(socket, 'close'))[0]).toBe(code);
      }
      expect(await call('policy.get')).toMatchObject({ policy: 'fcfs' });
    },
  );

  test(
    'requests run as the user, who gets no statecharts; a wrong password is rejected',
    testOptions,
    async () => {
      const { password } = await fixture().call<{ password: string }>('user.add', { name: 'bob' });
      const createHandshake = (secret: string) => ({
        authorization: `Basic ${btoa(`bob:${secret}`)}`,
      });
      const waitForClose = async (path: string, handshake: object) => {
        const socket = socketTo(0, path);
        const received: unknown[] = [];
        socket.on('open', () => socket.send(JSON.stringify(handshake)));
        socket.on('message', (data) => received.push(data));
        return [(await once(socket, 'close'))[0], ...received];
      };
      // Wait until both masters have loaded the new user.
      for (const master of [0, 1]) {
        const headers = createHandshake(password);
        const status = async () =>
          (await fetch(`http://${getHost(master)}/whoami`, { headers })).status;
        await expect.poll(status, longTimeout).toBe(200);
      }
      const { call } = await link(1, '', {}, createHandshake(password));
      expect((await call('role.apply', { policy: { policy: 'lrf' } })).error.code).toBe(
        'NOT_ALLOWED',
      );
      expect(await fixture().call('user.audit', { user: 'bob' })).toMatchObject({
        entries: [{ action: 'role.apply', from: expect.stringContaining('web-ui') }],
      });
      const { taskId } = await fixture().call('task.submit', { name: 'own', command: 'echo x' });
      await fixture().call('task.wait', { taskIds: [taskId] });
      for (const source of [{ path: 'stdout' }, { attempt: 1, stream: 'stdout' }])
        expect(
          await call('page.download', { taskId, rank: 0, name: 'x', ...source }),
        ).toMatchObject({
          error: { code: 'NOT_ALLOWED' },
        });
      expect(await waitForClose('/web/live', createHandshake(password))).toEqual([rejectedCode]);
      for (const path of ['/web/link', '/web/live'])
        expect(
          await waitForClose(
            path,
            createHandshake(password.slice(0, -8).padEnd(password.length, '0')),
          ),
        ).toEqual([closeCodes.unauthenticated]);
    },
  );

  test('a user gets half of the connections, and more with a grant', testOptions, async () => {
    const { password } = await fixture().call<{ password: string }>('user.add', { name: 'ida' });
    const headers = { authorization: `Basic ${btoa(`ida:${password}`)}` };
    const status = async () => (await fetch(`http://${getHost(0)}/whoami`, { headers })).status;
    await expect.poll(status, longTimeout).toBe(200);
    const links = [];
    while (links.length < limits.webUiConnections / 2) links.push(await link(0, '', {}, headers));
    const refused = socketTo(0, '/web/link');
    refused.on('open', () => refused.send(JSON.stringify(headers)));
    expect((await once(refused, 'close'))[0]).toBe(1013);
    links.push(await link());
    await fixture().call('user.grant', { to: 'ida', right: 'exceed-share' });
    links.push(await link(0, '', {}, headers));
    for (const { socket } of links) socket.close();
  });

  test('idle unauthenticated sockets do not lock out other clients', testOptions, async () => {
    for (let count = 0; count <= limits.webUiConnections; count++)
      await once(socketTo(0, '/web/link'), 'open');
    expect((await link()).session.owner).toBe('local');
  });
}
